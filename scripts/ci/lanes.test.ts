import { expect, it } from 'vitest';
import { hashOfExperimental, laneOf } from './lanes.ts';

it.each([
  'packages/applications/queue/src/lanes.test.ts',
  'test/simulations/workflow/workflow.test.ts',
  'examples/shop/simulation.ts',
  'deployment:postgres',
  'durable:upkeep',
  'model:queue-lanes',
  'stack:entity',
  'entities',
])('%s is experimental', (name) => expect(laneOf(name)).toBe('experimental'));

it.each([
  'test/compatibility/stores.test.ts',
  'examples/bank/main.ts',
  'durable',
  'durable-fifo',
  'model:dht',
  'stack',
])('%s always runs', (name) => expect(laneOf(name)).toBe('core'));

it('notices an edit, a rename or a deletion in the experimental folders, and no other change', () => {
  const [queue, entity] = [
    { path: 'test/queue/a.ts', text: 'a' },
    { path: 'packages/applications/entity/src/b.ts', text: 'b' },
  ];
  const hash = hashOfExperimental([queue, entity]);
  expect(hashOfExperimental([entity, { path: 'test/raft/a.ts', text: 'c' }, queue])).toBe(hash);
  for (const changed of [[{ ...queue, text: 'c' }], [{ ...queue, path: 'test/queue/c.ts' }], []])
    expect(hashOfExperimental([...changed, entity])).not.toBe(hash);
});
