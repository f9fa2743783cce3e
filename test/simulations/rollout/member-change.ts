/** Removes or replaces one member while the group is being upgraded, and brings it back at the end. */
import { isTroupeError } from '@troupe/protocol';
import { type Run, unlessFault, type World } from './application.ts';

type Change = NonNullable<Run['change']>;

const TIMEOUT = 4_000;

/** A broadcast has fixed members, and parties change theirs through a new roster. */
export const mayChangeMember = ({ engine, hasRoster, change }: Run): boolean =>
  engine !== 'broadcast' && !hasRoster && change === undefined;

/** The faults may interrupt the change. */
export async function beginChange(world: World): Promise<void> {
  const run = world.observed;
  const member = world.pick('changed member', run.members);
  // Four replicas of PBFT cannot become three.
  const removes = run.engine !== 'pbft' && world.choose('remove the member', 2) === 1;
  run.change = { member, method: removes ? 'removeMember' : 'replaceMember', oldestNeeded: run.oldestNeeded };
  if (await attempt(world, run.change))
    run.reached.add(`a member is ${removes ? 'removed' : 'replaced'} during an upgrade`);
}

/** Repeats the call until it succeeds, as the manual says. A removed member keeps running. */
export async function finishChange(world: World): Promise<void> {
  const run = world.observed;
  if (run.change === undefined) return;
  while (!(await attempt(world, run.change))) await world.sleep(200);
  if (run.change.method === 'replaceMember') run.change = undefined;
}

export async function bringBack(world: World): Promise<void> {
  const run = world.observed;
  run.change &&= { ...run.change, method: 'replaceMember' };
  await finishChange(world);
}

async function attempt(world: World, change: Change): Promise<boolean> {
  const { engine, members } = world.observed;
  const { member, method } = change;
  // PBFT needs the call of a quorum of the processes.
  const others = engine === 'pbft' ? members.filter((other) => other !== member) : [];
  const caller = method === 'replaceMember' ? member : world.pick('caller of removeMember', members);
  const [isDone] = await Promise.all([caller, ...others].map((process) => call(world, process, change)));
  return isDone as boolean;
}

async function call(world: World, caller: string, { member, method }: Change): Promise<boolean> {
  try {
    return await world.call(
      caller,
      async ({ bank }) => {
        await bank?.handle[method](member, { timeout: TIMEOUT });
        return bank !== undefined;
      },
      { label: `${method} ${member}` },
    );
  } catch (error) {
    // An earlier call has removed it.
    if (method === 'removeMember' && isTroupeError(error, 'TROUPE_OPTION_INVALID')) return true;
    if (!isTroupeError(error, 'TROUPE_VERSION_MISSING')) unlessFault(error);
    return false;
  }
}
