import { defineBenchmark } from 'troupe/bench';
import { Counter } from './counter.ts';

export const adds = defineBenchmark({
  operation: 'an ask to another thread',
  setup: ({ system }) => system.spawn(Counter),
  run: (counter) => counter.ask.add(1),
  check: async (counter, { operations }) => (await counter.ask.get()) === operations,
});
