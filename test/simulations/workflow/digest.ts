/** Short runs with one id, which mail the notes that they get. The client deletes a run that has ended, to start the next. */

import { isTroupeError } from '@troupe/protocol';
import { defineWorkflow, type Workflow } from '@troupe/workflow';
import { type Application, insist, type World } from './client.ts';
import { observer } from './definitions.ts';
import { EARLIER_RULES } from './observer.ts';

const NOTES = 4;

export const Digest: Workflow<undefined, void> = defineWorkflow(import.meta, 'Digest', async (flow) => {
  const note = await flow.waitFor<number>('note');
  await flow.step('mail', async ({ ctx }) => {
    await ctx.sleep(500);
    observer().unmailed.delete(note);
  });
});

export async function sendNotes(world: World): Promise<void> {
  const { rules, unmailed, reached } = world.observed;
  if (rules.includes(EARLIER_RULES)) return;
  for (let note = 0; note < NOTES; note++) {
    const send = async ({ workflows }: Application): Promise<void> => {
      try {
        await workflows.send(Digest, 'digest', 'note', note, { begin: { input: undefined }, requestId: String(note) });
      } catch (error) {
        if (isTroupeError(error, 'TROUPE_WORKFLOW_FINISHED') && (await workflows.delete(Digest, 'digest')))
          reached.add('a run is deleted');
        throw error;
      }
    };
    unmailed.add(note);
    await insist(world, `send note ${note}`, send);
    await world.sleep(world.pick('note after', [0, 300, 600, 2_500]));
  }
}
