/**
 * A shared store that acknowledges a commit and does not keep it, as after a failover to an asynchronous replica. Only
 * the changes of tallies are lost, because the other properties rest on durability.
 */
import type { ProcessProperties } from '@troupe/sim';
import { answerOf, attempt, type World } from './calls.ts';
import { Tally } from './definitions.ts';
import type { Run } from './run.ts';

export const LOSS_CONDITIONS = ['an entity continues from before a lost commit'] as const;

/** Adds to the tally three times. The store loses the first or the second change. */
export async function loseCommit(world: World, within: number): Promise<void> {
  const { observed } = world;
  const { tally } = observed;
  if (observed.deployment.store !== 'shared') return;
  await world.sleep(world.choose('commit lost after', within));
  const lost = world.choose('lost commit', 2);
  for (let index = 0; index < 3; index++) {
    tally.losesNextCommit ||= index === lost;
    const { type } = await attempt(world, 'add to the tally', ({ system }) => system.entity(Tally, '').ask.add());
    if (type === 'ok') tally.acknowledged++;
  }
  tally.losesNextCommit = false;
  const final = await answerOf(world, 'add to the tally and read it', async ({ system }) => {
    await system.entity(Tally, '').ask.add();
    return await system.entity(Tally, '').ask.read();
  });
  Object.assign(tally, final, { acknowledged: tally.acknowledged + 1 });
  if (tally.count < tally.acknowledged) observed.reached.add(LOSS_CONDITIONS[0]);
}

export const LOSS_PROPERTIES: ProcessProperties<Run> = {
  'a lost commit loses only its own change, and all of it': ({ observed: { tally } }) =>
    (tally.count === tally.items && tally.count >= tally.acknowledged - 1) || `The tally is ${JSON.stringify(tally)}`,
};
