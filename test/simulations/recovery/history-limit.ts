/** Fills the history of a run almost to one of its limits, and predicts how many more events it accepts. */
import { defineWorkflow, type Workflow, type Workflows } from '@troupe/workflow';
import { codeOf, type Run } from '../model/run.ts';

const HISTORY_MAX = { entries: 50_000, bytes: 2 ** 27 } as const;
const [STEPS, EVENT_BYTES, EVENTS] = [32, 200_000, 4];

/** The random numbers before each step, and the size of each result. */
interface Filling {
  readonly randoms: readonly number[];
  readonly bytes: number;
}

export const Filler: Workflow<Filling, void> = defineWorkflow(
  import.meta,
  'Filler',
  async (flow, { randoms, bytes }: Filling) => {
    for (const [index, count] of randoms.entries()) {
      for (let drawn = 0; drawn < count; drawn++) flow.random();
      await flow.step(`fill ${index}`, () => new Uint8Array(bytes));
    }
    await flow.waitFor('end');
  },
);

export async function fillHistory(run: Run, workflows: Workflows): Promise<void> {
  const free = run.choose('free events', EVENTS);
  const half = HISTORY_MAX.entries / 2;
  const filling = run.pick<Filling>('limit', [
    // Two steps and the wait are entries too.
    { randoms: [half, half - 3 - free], bytes: 0 },
    { randoms: new Array(STEPS).fill(0), bytes: Math.floor((HISTORY_MAX.bytes - (free + 0.5) * EVENT_BYTES) / STEPS) },
  ]);
  const id = await workflows.begin(Filler, filling);
  await run.world.sleep(100);
  for (let sent = 0; sent < EVENTS; sent++) {
    const result = await workflows.send(Filler, id, 'note', new Uint8Array(EVENT_BYTES)).catch(codeOf);
    run.expect(`event ${sent} of a long history`, result, sent < free ? undefined : 'TROUPE_WORKFLOW_TOO_LARGE');
  }
  await run.world.sleep(100);
  run.expect('the status of a run with a full history', (await workflows.get(Filler, id))?.status, 'waiting');
}
