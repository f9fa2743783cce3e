/**
 * A snapshot in the encoded form that the nodes recorded, which is also what is written to files. It is decoded lazily,
 * so a snapshot that is never inspected costs little more than the copying.
 */

import type { IdentityPrefixes } from '../naming/routee-identities.ts';
import type { ChildPolicy } from '../supervision/policy.ts';
import type { NodeOrder } from './actor-details.ts';
import { isEncodedRecord } from './outline.ts';
import { type Contents, readContents } from './read-recorded.ts';
import type { Piece } from './record-writer.ts';
import {
  type DefinitionSnapshot,
  type NodeSnapshot,
  SYSTEM_SNAPSHOT_VERSION,
  type SystemSnapshot,
  type WITH_STATE_VERSIONS,
} from './system-snapshot.ts';

export interface RecordedSnapshot {
  readonly kind: 'system-snapshot';
  readonly version: typeof SYSTEM_SNAPSHOT_VERSION | typeof WITH_STATE_VERSIONS;
  readonly id: string;
  readonly takenAt: number;
  /** The names of all nodes in the system, by index. */
  readonly names: readonly string[];
  /** The id of the root actor on the main node. */
  readonly root: number;
  /** The child policy of actors whose records have none. */
  readonly policy: ChildPolicy;
  readonly nodes: readonly RecordedNode[];
  /** It lacks the nodes that a release before 0.7 recorded. */
  readonly identityPrefixes?: readonly IdentityPrefixes[] | undefined;
}

export interface RecordedNode extends NodeSnapshot {
  /** In a cluster snapshot: the id of the root actor, if this is the main node of its process. */
  readonly root?: number;
  /** Indexed by the definition numbers in the node's records. */
  readonly definitions: readonly DefinitionSnapshot[];
  readonly pieces: readonly Piece[];
  /** Absent if the records have it, or if a release before 0.6 recorded the node. */
  readonly order?: NodeOrder | undefined;
  /** Whether an actor is suspended. It is absent if only the records show that. */
  readonly hasSuspended?: boolean | undefined;
}

/** The encoded form from which each snapshot was created. */
const origins = new WeakMap<SystemSnapshot, RecordedSnapshot>();
/** The snapshots whose contents have been accessed, and so may have been modified in place. */
const accessed = new WeakSet<SystemSnapshot>();
/** The contents that `outlineOf` has read. */
const outlines = new WeakMap<SystemSnapshot, Contents>();

/** Returns the encoded form of a snapshot, or undefined if the application built the snapshot itself. */
export const originOf = (snapshot: SystemSnapshot): RecordedSnapshot | undefined => origins.get(snapshot);
/** Whether the snapshot is certain to still match its encoded form. */
export const isAsRecorded = (snapshot: SystemSnapshot): boolean => !accessed.has(snapshot);

/**
 * Returns the snapshot with its large actors [in outline](./outline.ts), unless the application may have modified it.
 * It does not count as an access. The result must not reach the application.
 *
 * @throws TROUPE_SNAPSHOT_INVALID
 */
export function outlineOf(snapshot: SystemSnapshot): SystemSnapshot {
  const recorded = originOf(snapshot);
  if (recorded === undefined || !isAsRecorded(snapshot)) return snapshot;
  const contents = outlines.getOrInsertComputed(snapshot, () => readContents(recorded, { usesOutlines: true }));
  const { kind, version, id, takenAt, nodes, identityPrefixes } = snapshot;
  const outline = { kind, version, id, takenAt, nodes, identityPrefixes, ...contents };
  origins.set(outline, recorded);
  accessed.add(outline);
  return outline;
}

/**
 * Wraps an encoded snapshot in a `SystemSnapshot` that is decoded on first access. That access throws
 * TROUPE_SNAPSHOT_INVALID if the data is malformed.
 */
export function snapshotOf(recorded: RecordedSnapshot): SystemSnapshot {
  const { kind, id, takenAt, identityPrefixes } = recorded;
  let read: Contents | undefined;
  const contents = (): Contents => {
    accessed.add(snapshot);
    if (read !== undefined) return read;
    const outline = outlines.get(snapshot);
    outlines.delete(snapshot);
    const isWhole = outline?.actors.every(({ state }) => !isEncodedRecord(state)) === true;
    return (read = isWhole ? outline : readContents(recorded));
  };
  const snapshot: SystemSnapshot = {
    kind,
    version: SYSTEM_SNAPSHOT_VERSION,
    id,
    takenAt,
    nodes: recorded.nodes.map(({ name, process: owner, lastId, stamp }) => ({
      name,
      ...(owner && { process: owner }),
      lastId,
      stamp,
    })),
    get definitions() {
      return contents().definitions;
    },
    get actors() {
      return contents().actors;
    },
    get channels() {
      return contents().channels;
    },
    get suspended() {
      return contents().suspended;
    },
    get details() {
      return contents().details;
    },
    ...(identityPrefixes && { identityPrefixes }),
  };
  origins.set(snapshot, recorded);
  return snapshot;
}
