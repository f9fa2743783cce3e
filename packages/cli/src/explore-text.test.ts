import { defineModel, exploreModel } from '@troupe/sim';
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
