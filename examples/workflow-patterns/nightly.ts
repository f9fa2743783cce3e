/** A report every night. Its delivery is a detached child, so a slow delivery does not hold up the next report. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

const DAY = 86_400_000;

export const Delivery = defineWorkflow(import.meta, 'Delivery', async (flow, report: string) => {
  await flow.step('send', () => `sent ${report}`);
  await flow.waitFor('read');
});

export const Report = defineWorkflow(import.meta, 'Report', async (flow, topic: string) => {
  const date = new Date(flow.now()).toISOString().slice(0, 10);
  const report = await flow.step('build', () => `${topic} on ${date}`);
  await flow.begin('deliver', Delivery, report);
});

export async function reportNightly(workflows: Workflows, pass: (milliseconds: number) => Promise<unknown>) {
  // Safe to repeat at every start of the application.
  await workflows.schedule(Report, 'nightly', { cron: '0 3 * * *', timeZone: 'Asia/Tokyo', input: 'sales' });
  await pass(3 * DAY);
  await workflows.unschedule(Report, 'nightly');
  const reports = await workflows.list({ workflow: Report, status: 'completed' });
  const unread = await workflows.list({ workflow: Delivery, status: 'waiting' });
  return `${reports.length} reports, ${unread.length} unread`;
}
