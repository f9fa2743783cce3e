/** Troupe's sagas with default settings: the orchestrator on a worker thread, and the clients on the calling thread. */
import { createSystem } from 'troupe';
import { start } from 'troupe/saga';
import { type Bench, timed } from '../harness/outcome.ts';
import { SAGA_CLIENTS, STEPS_PER_SAGA } from '../workloads/saga.ts';
import { scratch } from '../workloads/storage.ts';
import type { Prepare } from './subject.ts';
import { FiveSteps } from './troupe.saga.definition.ts';

export const saga: Readonly<Record<string, Prepare>> = {
  'durable-steps-256': () => prepare(['n1'], { node: 'n1' }),
  'replicated-steps-256': () => prepare(['n1', 'n2', 'n3'], { nodes: ['n1', 'n2', 'n3'] }),
};

async function prepare(nodes: string[], placement: { node: string } | { nodes: string[] }): Promise<Bench> {
  const { folder: directory, remove } = scratch();
  const system = await createSystem({ nodes, logLevel: 'error' });
  const sagas = await start(system, { saga: FiveSteps, storage: { directory }, ...placement });
  let nextId = 0;
  return {
    run(count) {
      const total = Math.ceil(count / STEPS_PER_SAGA);
      let started = 0;
      let completedSteps = 0;
      const client = async (): Promise<void> => {
        while (started++ < total) {
          const { steps } = await sagas.run({ customer: 'ann', amount: 10 }, { id: `order-${nextId++}` });
          completedSteps += steps.filter(({ status }) => status === 'completed').length;
        }
      };
      const work = () => Promise.all(Array.from({ length: SAGA_CLIENTS }, client));
      return timed(total * STEPS_PER_SAGA, work, () => completedSteps);
    },
    async close() {
      await sagas.close();
      await system[Symbol.asyncDispose]();
      remove();
    },
  };
}
