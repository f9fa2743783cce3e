import { describe, expect, it } from 'vitest';
import type { Ticks } from './brand.ts';
import { isTroupeError } from './error.ts';
import type { Event } from './event.ts';
import { EXCHANGES_MAX, ExchangeQueue } from './exchange-queue.ts';
import { EffectRecorder } from './recorder.ts';
import type { AnyShape } from './shape.ts';

const event: Event<AnyShape> = { kind: 'indication', now: 1 as Ticks, indication: null };

/**
 * Runs an exchange in which the event at each index causes `answers(index)` more. Returns the total number of events.
 */
function exchange(answers: (index: number) => number): number {
  const queue = new ExchangeQueue();
  queue.begin(1 as Ticks, new EffectRecorder<AnyShape>());
  queue.push(0, event);
  let count = 0;
  for (; queue.shift() !== undefined; count++) {
    for (let left = answers(count); left > 0; left--) queue.push(0, event);
  }
  queue.end();
  return count;
}

describe('the exchange queue', () => {
  it('lets one event fan out beyond the limit', () => {
    expect(exchange((index) => (index === 0 ? 2 * EXCHANGES_MAX : 0))).toBe(1 + 2 * EXCHANGES_MAX);
  });

  it.each([1, 2])('throws when every event causes %i more', (answers) => {
    expect(() => exchange(() => answers)).toThrow(
      expect.toSatisfy((error) => isTroupeError(error, 'TROUPE_INVARIANT')),
    );
  });
});
