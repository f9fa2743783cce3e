import { type Core, type Shape, ticks } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { RandomChooser } from '../choices/random-chooser.ts';
import { defineSimulation } from '../simulation.ts';
import { CoreRun } from './core-run.ts';

type Promiser = Shape<{
  Durable: { promised: number };
  State: { readonly acceptor: { promised: number } };
  Timer: 'promise';
  Token: 'first';
  Record: { promised: number };
}>;

/** Persists only its first promise, passing an object that it later mutates. */
const promiser: Core<Promiser> = {
  name: 'promiser',
  init: (_, durable) => ({ acceptor: durable ?? { promised: 0 } }),
  fold: (_, record) => record,
  step({ acceptor }, event, out) {
    if (event.kind === 'start') out.persist('first', acceptor);
    if (event.kind === 'timeout') acceptor.promised++;
    if (event.kind !== 'persisted') out.setTimer('promise', ticks(10));
  },
};

it('a disk keeps a record as written, not as later mutated in memory', () => {
  const simulation = defineSimulation<Promiser>({
    name: 'promiser',
    core: promiser,
    nodes: 1,
    options: () => ({}),
    faults: { processes: { crashes: () => 0 } },
    finally: {
      'nothing but the first promise is durable': ({ nodes }) =>
        nodes.every(({ state, durable }) => state.acceptor.promised > 0 && durable?.promised === 0),
    },
  });
  expect(new CoreRun(simulation, new RandomChooser(1)).run().violation).toBeUndefined();
});
