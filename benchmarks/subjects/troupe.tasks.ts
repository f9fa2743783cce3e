/** `system.compute`, called from the main thread. */
import { createSystem, defineTask } from 'troupe';
import type { RealValue } from '../workloads/real-values.ts';
import { identity, slug, stepSequence } from '../workloads/task-functions.ts';
import { POOL_THREADS, taskWorkloads } from '../workloads/tasks.ts';

const slugTask = defineTask(import.meta, 'slug', slug);
const sequenceTask = defineTask(import.meta, 'stepSequence', stepSequence);
const identityTask = defineTask(import.meta, 'identity', identity<RealValue>);

export const tasks = taskWorkloads(async () => {
  const system = await createSystem({ compute: { threads: POOL_THREADS } });
  return {
    slug: (title) => system.compute(slugTask, title),
    stepSequence: (steps) => system.compute(sequenceTask, steps),
    identity: (value) => system.compute(identityTask, value),
    close: () => system[Symbol.asyncDispose](),
  };
});
