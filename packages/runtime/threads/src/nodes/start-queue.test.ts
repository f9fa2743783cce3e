import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { StartQueue } from './start-queue.ts';

test('runs four starts per CPU core, and the next ones in order when a start succeeds or fails', async () => {
  const queue = new StartQueue(1);
  const starts = Array.from({ length: 7 }, () => Promise.withResolvers<void>());
  const begun: number[] = [];
  const start = (at: number) => () => {
    begun.push(at);
    return starts[at]?.promise;
  };
  const outcomes = Promise.allSettled(starts.map((_, at) => queue.add(start(at))));
  await setImmediate();
  expect(begun).toEqual([0, 1, 2, 3]);
  starts[2]?.reject(new Error('no thread'));
  starts[0]?.resolve();
  await setImmediate();
  expect(begun).toEqual([0, 1, 2, 3, 4, 5]);
  for (const { resolve } of starts) resolve();
  expect((await outcomes).map(({ status }) => status === 'rejected')).toEqual(starts.map((_, at) => at === 2));
});
