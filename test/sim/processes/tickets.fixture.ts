/** A ticket counter on one durable Raft member. Its planted bug answers before the number is stored. */
import { createSystem } from 'troupe';
import { KeyValueStore, start } from 'troupe/raft';
import { defineProcessSimulation } from 'troupe/sim';
import { Store, Worker } from './definitions.fixture.ts';

const mainWith = (waitsForWrite: boolean) => async () => {
  const system = await createSystem();
  const storage = { directory: './data', create: true };
  const store = new KeyValueStore(await start(system, { machine: Store, nodes: ['main'], storage }));
  const printer = await system.spawn(Worker);
  let last = Number((await store.get('last'))?.value ?? 0);
  return async (): Promise<number> => {
    const ticket = ++last;
    const written = printer.ask.work(50).then(() => store.put('last', ticket));
    if (waitsForWrite) await written;
    else written.catch(() => {});
    return ticket;
  };
};

const tickets = defineProcessSimulation({
  name: 'tickets',
  observed: () => [] as number[],
  processes: { a: mainWith(true) },
  safetyTicks: 3_000,
  faults: { processes: { gapMax: 500, lengthMax: 500 } },
  async run(world) {
    while (!world.isHealed) {
      const ticket = await world.call('a', (next) => next()).catch(() => undefined);
      if (ticket !== undefined) world.observed.push(ticket);
      await world.sleep(100);
    }
  },
  always: { 'tickets are unique': ({ observed }) => new Set(observed).size === observed.length },
  sometimes: {
    'a ticket is issued after a restart': ({ exits, actors }) =>
      exits.length > 0 && actors(Worker).some(({ state }) => state.done > 0),
  },
});

export default tickets;

export const bugs = [
  {
    id: 'early-answer',
    what: 'answers before the number is stored',
    inject: (simulation: typeof tickets) => ({ ...simulation, processes: { a: mainWith(false) } }),
  },
];
