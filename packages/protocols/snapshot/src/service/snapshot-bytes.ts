/** Serializes snapshots of actor systems and of protocol cores. */

import { mustBeRecorded, mustBeSnapshot, recordedOf, relocated, type SystemSnapshot, snapshotOf } from '@troupe/actors';
import { nodeInspector } from '@troupe/actors/internal';
import { type GlobalSnapshot, openSnapshot, sealSnapshot } from '../index.ts';
import { currentCheckoutUrl, currentModuleUrl } from './moved-modules.ts';

const inspector = nodeInspector();

/**
 * Serializes a snapshot, with a format version and a checksum.
 *
 * @throws TROUPE_SNAPSHOT_INVALID, TROUPE_VALUE_REFUSED
 */
export function encodeSnapshot(snapshot: SystemSnapshot | GlobalSnapshot): Uint8Array {
  if (typeof snapshot === 'object' && snapshot !== null && 'parts' in snapshot)
    return sealSnapshot(snapshot, 'cores', inspector);
  return sealSnapshot(recordedOf(snapshot, inspector), 'system', inspector);
}

/**
 * Deserializes the snapshot of an actor system. Pass the result to `createSystem({ restore })`.
 *
 * @throws TROUPE_SNAPSHOT_BYTES, TROUPE_SNAPSHOT_INVALID
 */
export function decodeSnapshot(bytes: Uint8Array): SystemSnapshot {
  return withModules(mustBeSnapshot(snapshotOf(mustBeRecorded(openSnapshot(bytes, 'system')))), currentModuleUrl);
}

/**
 * Deserializes a global snapshot of protocol cores. The core that is restored from it must validate the contents.
 *
 * @throws TROUPE_SNAPSHOT_BYTES
 */
export function decodeGlobalSnapshot<State = unknown, Message = unknown>(
  bytes: Uint8Array,
): GlobalSnapshot<State, Message> {
  return openSnapshot(bytes, 'cores') as GlobalSnapshot<State, Message>;
}

/**
 * Returns a copy of a snapshot with rewritten module URLs. Use it when the application has moved to another folder.
 *
 * @param moved returns the new URL for each module URL in the snapshot
 * @throws TROUPE_SNAPSHOT_INVALID, TROUPE_VALUE_REFUSED, TROUPE_OPTION_INVALID
 */
export function relocateSnapshot(snapshot: SystemSnapshot, moved: (url: string) => string): SystemSnapshot {
  // The modules of another checkout are recognized only once their URLs name this one.
  return withModules(relocated(snapshot, moved, inspector), currentCheckoutUrl);
}

function withModules(snapshot: SystemSnapshot, current: (url: string) => string): SystemSnapshot {
  const urls = snapshot.definitions.map(({ key }) => key.slice(0, key.lastIndexOf('#')));
  return urls.some((url) => current(url) !== url) ? relocated(snapshot, current, inspector) : snapshot;
}
