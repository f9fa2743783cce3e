/** An endless subscription that is billed daily. Each week starts a new history, so the run never reaches a limit. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

const DAY = 86_400_000;
/** Stands for a payment provider, which applies each idempotency key once. */
const charges = new Map<string, number>();

export const Subscription = defineWorkflow(import.meta, 'Subscription', async (flow, weeks: number) => {
  for (let day = 1; day <= 7; day++) {
    await flow.step(`charge ${day}`, ({ uniqueKey }) => void charges.set(uniqueKey, 999));
    const reason = await flow.race([flow.waitFor<string>('cancel'), flow.sleep(DAY)]);
    if (reason) return `cancelled in week ${weeks + 1}: ${reason}`;
  }
  return await flow.continueAsNew(weeks + 1);
});

export async function subscribe(workflows: Workflows, pass: (milliseconds: number) => Promise<unknown>) {
  await workflows.begin(Subscription, 0, { id: 'ann' });
  await pass(16.5 * DAY);
  await workflows.send(Subscription, 'ann', 'cancel', 'moving abroad');
  return `${charges.size} charges, ${await workflows.result(Subscription, 'ann')}`;
}
