/** What the service gains in its second year: a log of events, and a workflow that sleeps. */
import { defineEntity, eventLog } from 'troupe/entity';
import { defineWorkflow } from 'troupe/workflow';

export const Audit = defineEntity(import.meta, 'Audit', {
  init: () => ({ count: 0 }),
  eventLog: eventLog<string>({ keep: 100 }),
  on: { note: (state, text: string, ctx) => ({ count: ++state.count, cursor: ctx.append(text) }) },
});

export const Trial = defineWorkflow(import.meta, 'Trial', async (flow, length: number) => {
  await flow.sleep(length);
  return 'ended';
});
