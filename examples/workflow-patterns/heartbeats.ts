/** A step that takes an hour. When it hangs, that is noticed within two minutes, and it resumes at its checkpoint. */
import { defineWorkflow, type StepAttempt, type Workflows } from 'troupe/workflow';

const MINUTE = 60_000;

async function transcode({ checkpoint, heartbeat, attempt, ctx }: StepAttempt): Promise<string> {
  const first = (checkpoint as number | undefined) ?? 0;
  for (let segment = first; segment < 60; segment++) {
    const hangs = attempt === 1 && segment === 40;
    await ctx.sleep(hangs ? 600 * MINUTE : MINUTE);
    await heartbeat(segment + 1);
  }
  return `attempt ${attempt} resumed at segment ${first}`;
}

export const Video = defineWorkflow(import.meta, 'Video', (flow) =>
  flow.step('transcode', transcode, { heartbeatTimeout: 2 * MINUTE }),
);

export async function sendHeartbeats(workflows: Workflows, pass: (milliseconds: number) => Promise<unknown>) {
  const id = await workflows.begin(Video, undefined);
  await pass(65 * MINUTE);
  return await workflows.result(Video, id);
}
