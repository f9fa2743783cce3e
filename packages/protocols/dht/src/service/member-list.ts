/** Compares the members in the options of `start` with those that a store on disk remembers. */
import type { ClientHost } from '@troupe/service-kit';
import { lostPartitionsOf } from '../core/ring/placement.ts';
import { activeIds } from '../core/ring/ring.ts';
import { activeMembers, findMember, placementOf, type Ring } from '../index.ts';
import { dhtError } from './errors.ts';
import type { StoreStatus } from './inspect.ts';
import type { StoreSettings } from './options.ts';

/** Checks the list of a start that continues an interrupted creation. @throws TROUPE_GROUP_MISMATCH */
export function mustListFounders(settings: StoreSettings, founders: readonly string[]): void {
  const listed = activeIds(settings.firstRing);
  if (listed.length === founders.length && listed.every((id) => founders.includes(id))) return;
  const message = mismatch(settings, founders, 'its first start was interrupted. Repeat it, or empty the directory');
  throw dhtError('TROUPE_GROUP_MISMATCH', message, { group: settings.name, members: listed, theirs: founders });
}

/**
 * Returns a warning if reopening ignores a part of the list. The list may keep founders that have left, and may
 * omit members that joined later.
 *
 * @param founders undefined if they were not recorded. After the first change, any listed id may then be a founder.
 * @param joining the members whose join was interrupted
 */
export function listMismatch(
  settings: StoreSettings,
  ring: Ring,
  founders: readonly string[] | undefined,
  joining: readonly string[] = [],
): string | undefined {
  const listed = activeIds(settings.firstRing);
  const stored = activeIds(ring);
  const known = [...stored, ...joining, ...(founders ?? (ring.epoch === 1 ? [] : listed))];
  const added = listed.filter((id) => !known.includes(id));
  if (added.length > 0) {
    const how = settings.process === undefined ? 'call join' : 'start each new process';
    return mismatch(settings, stored, `to add ${added.join(', ')}, ${how}`);
  }
  for (const { id, since, weight, zone } of activeMembers(ring)) {
    // A later incarnation may have joined with other settings.
    if (since !== 1) continue;
    const given = findMember(settings.firstRing.members, id);
    if (given === undefined) return mismatch(settings, stored, `to drop ${id}, call leave or remove`);
    if ((given.weight !== 1 && given.weight !== weight) || (given.zone !== null && given.zone !== zone))
      return mismatch(settings, stored, `to change the weight or zone of ${id}, let it leave and join again`);
  }
  return undefined;
}

/**
 * Rejects a start that would serve a part of the keys as absent.
 *
 * @param missing the members whose files are gone
 * @throws TROUPE_STORAGE_MISSING
 */
export function mustHaveReplicas(settings: StoreSettings, ring: Ring, missing: readonly string[], path: string): void {
  if (settings.acceptDataLoss) return;
  const isGone = (id: string): boolean => missing.includes(id) || ring.lost.some((lost) => lost === id);
  const isEmptied = (owners: readonly string[]): boolean =>
    owners.some((id) => missing.includes(id)) && owners.every(isGone);
  if (!placementOf(ring).some(({ owners }) => isEmptied(owners))) return;
  const message = `The files of ${missing.join(', ')} are missing from ${path}, and some keys have no other replica. Check the mount, or restore the files. To go without those keys, start once with acceptDataLoss: true.`;
  throw dhtError('TROUPE_STORAGE_MISSING', message, { path, missing });
}

/** Returns how a member can go without taking the last replica of any key with it. @throws TROUPE_DHT_UNAVAILABLE */
export function departureOf({ ring, members }: StoreStatus, member: string): 'leave' | 'remove' {
  const hasKeys = (id: string): boolean => {
    const status = members.get(id);
    return (
      !(status instanceof Error) && !status?.isOutdated && (status?.role === 'active' || status?.role === 'leaving')
    );
  };
  if (hasKeys(member)) return 'leave';
  if (placementOf(ring).every(({ owners }) => owners.every((id) => id !== member) || owners.some(hasKeys)))
    return 'remove';
  const message = `Cannot remove '${member}': it does not answer, and some of its keys have no other running replica. Start it, or call store.remove to go without those keys.`;
  throw dhtError('TROUPE_DHT_UNAVAILABLE', message, { member });
}

/** Logs an error if a ring change leaves further partitions without any replica. */
export function reportLostKeys(log: ClientHost['log'], before: Ring, after: Ring): void {
  if (after.lost.length === 0) return;
  const known = new Set(before.transitions === after.transitions ? lostPartitionsOf(placementOf(before)) : []);
  const partitions = lostPartitionsOf(placementOf(after)).filter((partition) => !known.has(partition));
  if (partitions.length === 0) return;
  const message = `every replica of ${partitions.length} of ${after.layout.partitions} partitions is lost: their keys now read as absent`;
  log.error({ store: after.layout.store, members: after.lost, partitions }, message);
}

function mismatch({ name, firstRing, process }: StoreSettings, stored: readonly string[], advice: string): string {
  const members = activeIds(firstRing);
  const option = process === undefined ? 'nodes' : 'processes';
  return `The store '${name}' has the members ${stored.join(', ')}, but '${option}' lists ${members.join(', ')}: ${advice}.`;
}
