import { protocol } from 'troupe/compose';
import { REGISTER, simulation } from 'troupe/workloads';
import { abd, newer } from './abd.ts';

export default simulation(abd, REGISTER);

const mistaken = protocol({
  ...abd.definition,
  on: {
    ...abd.definition.on,
    *read({ majority }) {
      return (yield* majority.get()).reduce(newer).value;
    },
  },
});

export const bugs = [
  {
    id: 'no-write-back',
    what: 'a read does not store the entry that it returns',
    inject: () => simulation(mistaken, REGISTER),
  },
];
