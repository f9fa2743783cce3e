/** Serializes snapshots of actor systems and of protocol cores. */

import {
  mustBeRecorded,
  mustBeRestorable,
  mustBeSnapshot,
  outlineOf,
  recordedOf,
  relocated,
  type SystemSnapshot,
  snapshotOf,
} from '@troupe/actors';
import { nodeInspector } from '@troupe/actors/internal';
import { type GlobalSnapshot, openSnapshot, sealSnapshot } from '../index.ts';
import { currentCheckoutUrl, currentModuleUrl } from './moved-modules.ts';

const inspector = nodeInspector();

/**
 * Serializes a snapshot, with a format version and a checksum.
 *
 * @param options.allowSuspended also serializes a system snapshot that cannot be restored, for inspection
 * @throws TROUPE_SNAPSHOT_SUSPENDED if a restore could not continue one of its actors
 * @throws TROUPE_SNAPSHOT_INVALID, TROUPE_VALUE_REFUSED
 */
export function encodeSnapshot(
  snapshot: SystemSnapshot | GlobalSnapshot,
  options?: { readonly allowSuspended?: boolean },
): Uint8Array {
  if (typeof snapshot === 'object' && snapshot !== null && 'parts' in snapshot)
    return sealSnapshot(snapshot, 'cores', inspector);
  const recorded = recordedOf(snapshot, inspector);
  if (options?.allowSuspended !== true) mustBeRestorable(snapshot);
  return sealSnapshot(recorded, 'system', inspector);
}

/**
 * Deserializes the snapshot of an actor system. Pass the result to `createSystem({ restore })`.
 *
 * @throws TROUPE_SNAPSHOT_BYTES, TROUPE_SNAPSHOT_INVALID
 */
export function decodeSnapshot(bytes: Uint8Array): SystemSnapshot {
  const snapshot = snapshotOf(mustBeRecorded(openSnapshot(bytes, 'system')));
  mustBeSnapshot(outlineOf(snapshot));
  return withModules(snapshot, currentModuleUrl);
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
  const urls = outlineOf(snapshot).definitions.map(({ key }) => key.slice(0, key.lastIndexOf('#')));
  return urls.some((url) => current(url) !== url) ? relocated(snapshot, current, inspector) : snapshot;
}
