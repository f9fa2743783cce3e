import { nodeId } from '@troupe/protocol';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { LogIndex } from '../../index.ts';
import { follow } from './follow-query.ts';
import type { RaftEvent } from './listener.ts';
import { globalTimers } from './members.fixture.ts';
import type { Members } from './members.ts';

const timers = { scheduler: globalTimers, now: globalTimers.now, pause: () => globalTimers.sleep(10) };
const onClose = (): Disposable => ({ [Symbol.dispose]() {} });

it('unsubscribes after its signal aborts, even if the caller asks for nothing more', async () => {
  const a = nodeId('a');
  const reply = { kind: 'read', answers: [{ kind: 'answer', answer: 1 }] };
  const members = {
    ...timers,
    ids: [a],
    mustBeOpen() {},
    ask: async () => ({ kind: 'replied', reply }),
  } as unknown as Members;
  const end = vi.fn();
  let tell: ((event: RaftEvent) => void) | undefined;
  const watch = (listener: typeof tell) => {
    tell = listener;
    return Object.assign(() => end(), { [Symbol.dispose]: end });
  };
  const ending = new AbortController();
  const answers = follow(
    members,
    { watch, onClose },
    () => null,
    (answer) => answer,
    { signal: ending.signal },
  );
  await answers.next();
  ending.abort();
  tell?.({ node: a, indication: { kind: 'applied', index: 1 as LogIndex } });
  expect(end).toHaveBeenCalledOnce();
});

it.each([
  // Only the first request is abandoned.
  { ids: ['a'], asks: 3 },
  { ids: ['a', 'down'], asks: 4 },
])('gets the answers of a query that takes longer than the initial timeout: $ids', async ({ ids, asks }) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const takes = 1_200;
  const ask = vi.fn(async (node: string, _request: unknown, timeout: number) => {
    if (node === 'down') return { kind: 'unreached', error: new Error('down') };
    await new Promise((resolve) => setTimeout(resolve, Math.min(takes, timeout)));
    if (timeout < takes) return { kind: 'unknown', error: new Error('too late') };
    return { kind: 'replied', reply: { kind: 'read', answers: [1] } };
  });
  const members = { ...timers, ids, mustBeOpen() {}, ask } as unknown as Members;
  const watch = () => Object.assign(() => {}, { [Symbol.dispose]() {} });
  const answers = follow(
    members,
    { watch, onClose },
    () => null,
    (answer) => answer,
    {},
  );
  const two = Promise.allSettled([answers.next(), answers.next()]);
  await vi.runAllTimersAsync();
  expect(await two).toMatchObject([{ value: { value: 1 } }, { value: { value: 1 } }]);
  expect(ask).toHaveBeenCalledTimes(asks);
});
