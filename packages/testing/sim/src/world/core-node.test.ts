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

type Counter = Shape<{ Durable: number; State: { written: number }; Timer: 'write'; Token: 'count'; Record: number }>;

const counter: Core<Counter> = {
  name: 'counter',
  init: (_, durable) => ({ written: durable ?? 0 }),
  fold: (_, record) => record,
  step(state, event, out) {
    if (event.kind === 'timeout') out.persist('count', ++state.written);
    if (event.kind === 'start' || event.kind === 'timeout') out.setTimer('write', ticks(10));
  },
};

it.each([2, 3])('a power loss takes the writes of a whole period from up to %i nodes together', (limit) => {
  let most = 0;
  const simulation = defineSimulation<Counter>({
    name: 'counter',
    core: counter,
    nodes: 3,
    options: () => ({}),
    faults: { processes: { crashes: () => limit, staysDown: () => 0, powerLoss: true, pauses: false, slow: false } },
    always: {
      'the limit holds': ({ nodes }) => {
        // An ordinary crash loses at most one of these records.
        const behind = nodes.filter(({ isUp, state, durable }) => !isUp && state.written > (durable ?? 0) + 3);
        most = Math.max(most, behind.length);
        return nodes.filter(({ isUp }) => !isUp).length <= limit;
      },
    },
    finally: {
      'disks sync again': ({ nodes }) => nodes.every(({ state, durable = 0 }) => state.written <= durable + 1),
    },
  });
  for (let seed = 0; seed < 20; seed++)
    expect(new CoreRun(simulation, new RandomChooser(seed)).run().violation).toBeUndefined();
  expect(most).toBe(limit);
});
