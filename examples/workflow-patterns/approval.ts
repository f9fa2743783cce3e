/** An approval with a reminder every day, and a deadline of a week. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

const DAY = 86_400_000;
const mails: string[] = [];

export const Approval = defineWorkflow(import.meta, 'Approval', async (flow, reviewer: string) => {
  const deadline = flow.sleep(7 * DAY).then(() => 'expired');
  for (let day = 0; ; day++) {
    await flow.step(`mail ${day}`, () => void mails.push(`${reviewer}, please review ${flow.id}`));
    const verdict = await flow.race([
      flow.waitFor<string>('approve').then((name) => `approved by ${name}`),
      flow.waitFor<string>('reject').then((name) => `rejected by ${name}`),
      deadline,
      flow.sleep(DAY),
    ]);
    if (verdict) return verdict;
  }
});

export async function approve(workflows: Workflows, pass: (milliseconds: number) => Promise<unknown>) {
  const id = await workflows.begin(Approval, 'bob');
  await pass(2.5 * DAY);
  await workflows.send(Approval, id, 'approve', 'bob');
  return `${await workflows.result(Approval, id)} after ${mails.length} mails`;
}
