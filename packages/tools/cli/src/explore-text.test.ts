import { type AnyShape, ticks } from '@troupe/protocol';
import { defineModel, explore, exploreModel } from '@troupe/sim';
import { expect, it } from 'vitest';
import { coresText } from './explore-text.ts';

it('reports a condition as never reached only after an exhaustive search', () => {
  const count = defineModel<number, string>({
    name: 'count',
    init: () => [0],
    steps: (at, step) => {
      if (at < 9) step('up', at + 1);
    },
    sometimes: { 'at 10': (at) => at === 10 },
  });
  const early = { ...count, always: { 'below 3': (at: number) => at < 3 } };
  expect(coresText(exploreModel(count))).toContain('\nnever reached: at 10\n');
  for (const text of [coresText(exploreModel(early)), coresText(exploreModel(count, { maxStates: 3 }))])
    expect(text).toContain('\nnot reached before the search stopped: at 10\n');
});

it.each([
  [{ timeouts: 0 }, 'any', 'never fire', 'none'],
  [{ crashes: 1, drops: 2, fifo: true }, 'FIFO', 'fire any number of times', 'drops up to 2, crashes up to 1'],
  [{ timeouts: 1, clock: { step: ticks(5), steps: 2 } }, 'any', 'fire up to 1 time in all, within 10 ticks', 'none'],
])('prints the configuration that was explored: %j', (bounds, order, timers, faults) => {
  const report = explore<AnyShape, undefined>({
    name: 'idle',
    core: { name: 'idle', init: () => ({}), step() {} },
    nodes: 5,
    options: () => ({}),
    exploration: { nodes: 2, requests: (nodes) => nodes.slice(1).map((node) => ({ node, request: 7 })), ...bounds },
  });
  expect(coresText(report)).toContain(
    `explored: 2 members, 1 call, messages in ${order} order\n  call: 7 at n2\n  timers: ${timers}\n  faults: ${faults}\n`,
  );
});
