import { protocol } from 'troupe/compose';
import { benchmark, simulation, UNIQUE_IDS } from 'troupe/workloads';
import { mutex, Numbers, numbers, type Ticket } from './ricart-agrawala.ts';

const on = (lock: typeof mutex) =>
  simulation(protocol({ ...numbers.definition, uses: { mutex: lock } }), UNIQUE_IDS, { needsAll: true });

export default on(mutex);
export const entries = benchmark(Numbers, UNIQUE_IDS);

const { definition } = mutex;

export const bugs = [
  {
    id: 'stale-clock',
    what: 'a request does not advance the clock',
    inject: () =>
      on(
        protocol({
          ...definition,
          writes: { ...definition.writes, request: (_state: object, _ticket: Ticket) => undefined },
        }),
      ),
  },
  {
    id: 'no-recovery',
    what: 'a member that restarts keeps its tickets',
    inject: () => on(protocol({ ...definition, start() {} })),
  },
  {
    id: 'lock-in-request',
    what: 'the generator of a request holds the lock, so a timeout leaves it taken',
    inject: () => {
      const generate = numbers.definition.upon?.issue as never;
      const leaking = protocol({ ...numbers.definition, on: { generate } });
      return simulation(leaking, UNIQUE_IDS, { needsAll: true });
    },
  },
];
