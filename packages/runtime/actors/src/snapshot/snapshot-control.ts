/** The control messages of snapshots and restores. A snapshot's initiator is the node on which it was requested. */

import type { IdentityPrefixes } from '../naming/routee-identities.ts';
import type { Lane } from '../nodes/wire.ts';
import type { NodeOrder } from './actor-details.ts';
import type { Piece, SentPiece } from './record-writer.ts';
import type { Head } from './restore-plan.ts';
import type { DefinitionSnapshot } from './system-snapshot.ts';

/** Numbers an inbound channel by its sending node and its lane. */
export const channelOf = (from: number, lane: Lane): number => 2 * from + lane;
export const laneIn = (channel: number): number => channel % 2;
export const senderOf = (channel: number): number => (channel - laneIn(channel)) / 2;

export type SnapshotMessage =
  /** Sent on both lanes to every other node. Everything sent before it on a lane belongs to the snapshot. */
  | {
      readonly op: 'snapshot-marker';
      readonly id: string;
      readonly initiator: number;
      /** The participating nodes: all that are up. */
      readonly nodes: readonly number[];
      /** The most bytes that a node may record. */
      readonly bytesMax: number;
      /** Abort if any actor is suspended. */
      readonly onlyIdle: boolean;
      /** Copy all suspended actors at the instant, because one resumed too early in a previous attempt. */
      readonly atOnce: boolean;
      /** `nodes` may include those of other processes. The network translates the indexes, and keeps their order. */
      readonly isCluster?: true;
    }
  /** To the initiator: a piece of the node's stream of records. */
  | {
      readonly op: 'snapshot-part';
      readonly id: string;
      /** The definitions that were numbered since the previous piece, in order. */
      readonly definitions: readonly DefinitionSnapshot[];
      readonly piece: SentPiece;
    }
  | {
      readonly op: 'snapshot-done';
      readonly id: string;
      /** The number of pieces sent. */
      readonly pieces: number;
      readonly lastId: number;
      readonly root: number;
      readonly stamp: unknown;
      readonly order?: NodeOrder | undefined;
      /** Whether a recorded state has a `version`. */
      readonly hasVersions?: boolean;
      /** Whether a recorded actor is suspended. */
      readonly hasSuspended?: boolean;
      readonly prefixes?: IdentityPrefixes;
    }
  /** To the initiator: the node cannot complete the snapshot. `of` names the actor, node or limit concerned. */
  | { readonly op: 'snapshot-refused'; readonly id: string; readonly why: AbortReason; readonly of: string }
  /** From the initiator: the snapshot was aborted. */
  | { readonly op: 'snapshot-over'; readonly id: string };

export type Marker = Extract<SnapshotMessage, { readonly op: 'snapshot-marker' }>;

/**
 * The description and the advice for each abort reason. The keys are sent between nodes and appear as `data.reason`, so
 * they must not change.
 */
export const ABORTS = {
  'a node ended': ['a node exited', 'Try again when the node is up: await system.whenUp(node).'],
  'a process is unreachable': [
    'the connection to a process or to one of its nodes was lost',
    'Try again when it has reconnected.',
  ],
  'a process takes no part': [
    'a required process is not in the cluster, or has not opted in',
    'Start it with snapshots: true in its cluster options.',
  ],
  'a node came up': ['a node started', 'Try again.'],
  'a node is starting its actors again': ['a node is restarting its actors', 'Raise the timeout option.'],
  'timed out': [
    'it timed out',
    'Raise the timeout option, or find out what delays the nodes. A full mailbox blocks the marker behind it.',
  ],
  'an actor went on before it was copied': ['an actor resumed before it was copied', 'Try again.'],
  'an actor is suspended': ['an actor is suspended', 'Raise the timeout option, or do not use whenIdle.'],
  'more bytes than allowed': ['it exceeded the size limit', 'Raise the maxBytes option.'],
  'more snapshots at once than a node takes': [
    'too many snapshots are in progress',
    'Wait for other snapshots to finish.',
  ],
  'a value that can’t be copied': [
    'a value cannot be serialized',
    'Use only serializable data in states, arguments and messages.',
  ],
  'what is malformed': [
    'a node sent malformed data',
    'The nodes have loaded different versions of a module, or one of them is faulty. See the log for details.',
  ],
  cancelled: ['it was cancelled', 'Its signal was aborted.'],
  'the end of the system': ['the system stopped', 'Take the snapshot before stopping the system.'],
} as const;
export type AbortReason = keyof typeof ABORTS;

/** The most characters in a snapshot id or an `of` field. */
const TEXT_MAX = 1_000;
export const isShortText = (value: unknown): value is string => typeof value === 'string' && value.length <= TEXT_MAX;
export const isAbortReason = (value: unknown): value is AbortReason =>
  typeof value === 'string' && Object.hasOwn(ABORTS, value);

/** Sent by the main node to restore a snapshot. See `restore-system.ts`. */
export type RestoreMessage =
  | {
      readonly op: 'restore-part';
      /** All definitions, indexed by the numbers that records use. Sent only in the first message. */
      readonly definitions: readonly DefinitionSnapshot[];
      /** The definitions of this node's actors and their children. The node loads them, and replies with their current form. */
      readonly own: readonly string[];
      readonly heads: readonly Head[];
      /** Whether the members among `heads` can reach their own storage. */
      readonly hasStores?: boolean;
      readonly piece: Piece | undefined;
      /** The next bytes of an actor's record, as it was recorded. */
      readonly encoded?: { readonly id: number; readonly bytes: Uint8Array };
    }
  | {
      readonly op: 'restore-create';
      readonly lastId: number;
      readonly stamp: unknown;
      /** The current form of the definitions that any node has loaded. */
      readonly loaded?: readonly DefinitionSnapshot[];
    }
  | { readonly op: 'restore-begin' }
  /** The restore was aborted. Discard the states, and unblock the lanes, because stopping actors wait for their remote children. */
  | { readonly op: 'restore-over' };

/** The snapshot or restore message with a given `op`. */
export type MessageOf<Op extends (SnapshotMessage | RestoreMessage)['op']> = Extract<
  SnapshotMessage | RestoreMessage,
  { readonly op: Op }
>;
