/** Decides which suspended actors a restore cannot continue. */

import { actorError } from '../errors.ts';
import { actorText, keyOf } from './actor-address.ts';
import { isAsRecorded, originOf, outlineOf } from './recorded-snapshot.ts';
import { withSupervisors } from './restore-plan.ts';
import type { SuspendedActor, SystemSnapshot } from './system-snapshot.ts';

export type WhyStuck = SuspendedActor['why'];

/**
 * @param hasResume whether the actor's definition has `resume`
 * @param hasStores whether the restored system can reach the storage of its members
 */
export const isStuck = (why: WhyStuck | undefined, hasResume: boolean, hasStores: boolean): why is WhyStuck =>
  why === 'it awaits' ? !hasResume : why === 'it has a storage of its own' ? !hasStores : why !== undefined;

/**
 * Checks that the code from which a valid snapshot was taken could restore it.
 *
 * @throws TROUPE_SNAPSHOT_SUSPENDED
 */
export function mustBeRestorable(snapshot: SystemSnapshot): void {
  if (isAsRecorded(snapshot) && originOf(snapshot)?.nodes.every(({ hasSuspended }) => hasSuspended === false)) return;
  const { actors, details = [] } = outlineOf(snapshot);
  if (actors.every(({ suspended }) => suspended === undefined)) return;
  const lackResume = new Set(details.filter(({ lacksResume }) => lacksResume).map(keyOf));
  const stuck = withSupervisors(actors).actors.filter((actor) =>
    isStuck(actor.suspended, !lackResume.has(keyOf(actor)), true),
  );
  if (stuck.length === 0) return;
  throw suspendedError(
    stuck.map(actorText),
    stuck.map(({ suspended }) => suspended as WhyStuck),
    'To save the snapshot only for inspection, pass { allowSuspended: true } to encodeSnapshot.',
  );
}

const WHEN_IDLE = 'Take the snapshot with { whenIdle: true }.';
const ADVICE: Readonly<Record<WhyStuck, readonly string[]>> = {
  'it awaits': [WHEN_IDLE, 'Or define resume for actors that await.'],
  'it did not await': [WHEN_IDLE, 'Await all work that handlers start.'],
  'it streams': [WHEN_IDLE],
  'it stops': [WHEN_IDLE],
  'it has a storage of its own': [
    'The simulator has no disks, so it can restore only groups that are stored in memory.',
  ],
  'its machine has no snapshot': ['Define snapshot and restore for the state machine of each core.'],
};

/** @param why the reason for each actor */
export function suspendedError(
  actors: readonly string[],
  why: readonly WhyStuck[],
  ending = 'Nothing was restored.',
): Error {
  const all = actors.map((actor, at) => `${actor} (${why[at]})`).join(', ');
  const advice = new Set(why.flatMap((each) => ADVICE[each]));
  return actorError(
    'TROUPE_SNAPSHOT_SUSPENDED',
    `These actors cannot be restored from the snapshot: ${all}. ${[...advice].join(' ')} ${ending}`,
    { actors: [...actors], why: [...why] },
  );
}
