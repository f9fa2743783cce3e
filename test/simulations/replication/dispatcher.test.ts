import { Dispatcher } from '@troupe/replication';
import { expect, it } from 'vitest';
import { ManualClock } from '../manual-clock.ts';
import { ERRORS, kindOf, ModelGroup } from './model-group.ts';

function idleDispatcher(): Dispatcher<null, null, null> {
  return new Dispatcher(new ModelGroup<null, null>(new ManualClock(() => 0), () => {}), {
    isReady: () => false,
    requestOf: (items) => ({ request: null, items }),
    answersIn: () => [],
    done: () => false,
    hasEffects: true,
  });
}

function rejectionOf(dispatcher: Dispatcher<null, null, null>, options?: { signal: AbortSignal }): string | undefined {
  let kind: string | undefined;
  dispatcher.submit(null, 1, options, String, (error) => (kind = kindOf(error)));
  return kind;
}

it('queues 65,536 calls, and rejects the next as overloaded', () => {
  const dispatcher = idleDispatcher();
  expect(Array.from({ length: 65_536 }, () => rejectionOf(dispatcher)).filter(Boolean)).toEqual([]);
  expect(rejectionOf(dispatcher)).toBe('overloaded');
});

it('rejects a call with an aborted signal, and a call after the close', () => {
  const dispatcher = idleDispatcher();
  expect(rejectionOf(dispatcher, { signal: AbortSignal.abort() })).toBe('cancelled');
  dispatcher.close(ERRORS.closed());
  expect(rejectionOf(dispatcher)).toBe('closed');
});
