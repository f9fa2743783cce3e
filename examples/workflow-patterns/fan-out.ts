/** 5,000 parallel steps. At most four imports run concurrently, and only one for each tenant. */
import { defineWorkflow, type Workflows } from 'troupe/workflow';

interface Upload {
  readonly tenant: string;
  readonly rows: number;
}

export const Import = defineWorkflow(
  import.meta,
  'Import',
  async (flow, { rows }: Upload) => {
    const checks = Array.from({ length: rows }, (_, row) => flow.step(`row ${row}`, () => row % 100 !== 0));
    return (await Promise.all(checks)).filter(Boolean).length;
  },
  { concurrency: { limit: 4, key: ({ tenant }) => tenant } },
);

export async function fanOut(workflows: Workflows) {
  return `${await workflows.run(Import, { tenant: 'acme', rows: 5_000 })} of 5000 rows are valid`;
}
