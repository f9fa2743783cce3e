/** Progress that a caller reads once, and then follows until the run ends. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

export const Migration = defineWorkflow(import.meta, 'Migration', async (flow, tables: string[]) => {
  for (const [done, table] of tables.entries()) {
    flow.setProgress(`${done}/${tables.length}`);
    await flow.step(`copy ${table}`, ({ ctx }) => ctx.sleep(10_000));
  }
  flow.setProgress('done');
});

export async function followProgress(workflows: Workflows, pass: (milliseconds: number) => Promise<unknown>) {
  const id = await workflows.begin(Migration, ['users', 'orders', 'invoices']);
  const first = (await workflows.get(Migration, id))?.progress;
  const updates: unknown[] = [];
  const follow = async (): Promise<void> => {
    for await (const { progress } of workflows.watch(Migration, id)) updates.push(progress);
  };
  await Promise.all([follow(), pass(60_000)]);
  return `read ${first}, followed ${updates.join(' ')}`;
}
