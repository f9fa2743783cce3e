import { attach } from 'troupe/durable';
import { defineQueue } from 'troupe/queue';
import { defineWorkflow } from 'troupe/workflow';

export const Jobs = defineQueue<string>(import.meta, 'Jobs', { lease: 600_000, deduplicationWindow: 600_000 });
export const Extra = defineQueue<string>(import.meta, 'Extra');

export const Double = defineWorkflow(import.meta, 'Double', async (_flow, input: number) => 2 * input);
export const Unlisted = defineWorkflow(import.meta, 'Unlisted', async () => {});

/** Returns the code of the error with which a step fails to read a run. */
export const Reader = defineWorkflow(import.meta, 'Reader', (flow, id: string) =>
  flow.step('read', async ({ ctx }) =>
    (await attach(ctx)).workflows.result(Double, id, { timeout: 1_000 }).catch(({ code }) => code),
  ),
);

export const DEFINITIONS = { queues: [Jobs], workflows: [Double, Reader] };
