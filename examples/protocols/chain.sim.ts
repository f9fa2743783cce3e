import { protocol } from 'troupe/compose';
import { KEY_VALUE, simulation } from 'troupe/workloads';
import { chain } from './chain.ts';

export default simulation(chain, KEY_VALUE, { needsAll: true });

const mistaken = protocol({
  ...chain.definition,
  on: { ...chain.definition.on, get: ({ local }, key: string) => local.lookup(key) },
});

export const bugs = [
  {
    id: 'local-read',
    what: 'any member answers reads',
    inject: () => simulation(mistaken, KEY_VALUE, { needsAll: true }),
  },
];
