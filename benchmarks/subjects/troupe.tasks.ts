/** `system.compute`, called from the main thread. */
import { createSystem, defineTask } from 'troupe';
import { slug, stepSequence } from '../workloads/task-functions.ts';
import { POOL_THREADS, taskWorkloads } from '../workloads/tasks.ts';

const slugTask = defineTask(import.meta, 'slug', slug);
const sequenceTask = defineTask(import.meta, 'stepSequence', stepSequence);

export const tasks = taskWorkloads(async () => {
  const system = await createSystem({ compute: { threads: POOL_THREADS } });
  return {
    slug: (title) => system.compute(slugTask, title),
    stepSequence: (steps) => system.compute(sequenceTask, steps),
    close: () => system[Symbol.asyncDispose](),
  };
});
