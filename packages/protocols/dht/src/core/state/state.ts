/** The state of a member, and the context of one step. */
import type { Effects, NodeId, RequestId, Shape } from '@troupe/protocol';
import type { Entry } from '../data/entry.ts';
import type { MerkleStore } from '../data/merkle-store.ts';
import type { Operation, Result } from '../data/operations.ts';
import type { DhtOptions, DhtSettings } from '../data/options.ts';
import type { DhtDurable, DhtRecord } from '../data/records.ts';
import type { Cursor, DhtMessage, Entries, PurgePhase } from '../messages/messages.ts';
import type { DhtCounters, DhtIndication, DhtReply, DhtRequest } from '../messages/requests.ts';
import type { Replicas } from '../ring/placement.ts';
import type { Ring, RingMember } from '../ring/ring.ts';
import type { Rules } from './rules.ts';

/** The shape of the `dht` core. */
export type Dht = Shape<{
  Options: DhtOptions;
  Durable: DhtDurable;
  State: DhtState;
  Message: DhtMessage;
  Timer: 'tick';
  Token: 'journal';
  Record: DhtRecord;
  Request: DhtRequest;
  Reply: DhtReply;
  Indication: DhtIndication;
}>;

export interface Step {
  readonly state: DhtState;
  readonly out: Effects<Dht>;
  readonly now: number;
  readonly rules: Rules;
}

/** @internal The state of a member. */
export interface DhtState {
  readonly self: NodeId;
  readonly origin: string | undefined;
  readonly settings: DhtSettings;
  /** What `start` needs from the options and the records. */
  readonly boot: { readonly ring: Ring; readonly hasRecords: boolean; readonly restarted: boolean };
  incarnation: number;
  /** Differs between starts. It breaks ties between stamps and keeps actors and message ids unique. */
  writer: number;
  nextId: number;
  clock: number;
  generation: number;
  /** Whether the records have turned out to be an older copy. The member then takes no further part. */
  isOutdated: boolean;
  view: View;
  suspected: readonly NodeId[];
  /** The members that are out of memory, which can include this one. */
  full: readonly NodeId[];
  /** The size of the store at which the host next measures its memory. */
  sampleAtBytes: number;
  /** The host's description of a shortage of memory. */
  memoryProblem: string | undefined;
  /** The partitions that have lost every replica since this member started. */
  lostPartitions: readonly number[];
  readonly store: MerkleStore;
  /** The actor under which this member writes each key. It is forgotten when the key is removed or the member restarts. */
  readonly actors: Map<string, string>;
  readonly journal: Journal;
  readonly batches: Map<number, Batch>;
  transfer: Transfer;
  /** The transfer, anti-entropy, check and repair jobs in progress. */
  jobs: Job[];
  handoff: Handoff | null;
  /** The partition at which the search for hints resumes. */
  handoffCursor: number;
  /** The purge cycle in progress, on the member that leads purges. */
  purge: Purge | null;
  /** The tombstones of this generation's `remove` phase. If a restart lets one return, the next cycle removes it. */
  purged: Map<string, Entry>;
  /** A purge phase to acknowledge once the batches of earlier generations have finished. */
  unacknowledgedPurge: { readonly leader: NodeId; readonly id: number; readonly phase: PurgePhase } | null;
  /** The times at which periodic work is next due. */
  readonly due: { antiEntropy: number; purge: number; proposal: number };
  /** Whether the timer is set for longer than `retryTicks`. */
  isIdle: boolean;
  /** Whether the timer is set only for the next periodic work, so that any change must set it again. */
  isAsleep: boolean;
  /** Whether a key has changed, has differed from a peer's, or was collected for a purge since the last tick. */
  hasChanged: boolean;
  changedAt: number;
  isQuiescent: boolean;
  /** Selects the peer for the next anti-entropy exchange. */
  peerTurn: number;
  readonly counters: DhtCounters;
  /** A host that keeps a copy of the store sets this for the duration of a step. */
  accessed: AccessedKeys | undefined;
}

/** The keys that one step has changed, and those that it has read for a client. */
export interface AccessedKeys {
  /** In the order of the changes. A `null` entry is a removal. */
  readonly changed: { readonly key: string; readonly hash: number; readonly entry: Entry | null }[];
  fetched: readonly string[];
}

/** A ring and everything that a member derives from it. */
export interface View {
  readonly ring: Ring;
  readonly active: readonly NodeId[];
  /** This member, or `null` if the ring does not list its current incarnation. */
  readonly me: RingMember | null;
  readonly placement: readonly Replicas[];
  /** For each partition, whether this member is an old or new owner. Entries in other partitions are hints. */
  readonly holds: readonly boolean[];
}

export interface Changes {
  readonly keys: Set<string>;
  hasMeta: boolean;
  /** The messages and replies to send once these changes are durable. */
  held: Held[];
}

export type Held =
  | { readonly to: NodeId; readonly message: DhtMessage }
  | { readonly request: RequestId | null; readonly reply: DhtReply };

export interface Journal {
  /** The changes since the last record. */
  open: Changes;
  /** The changes in the record that is being written. */
  writing: Changes | null;
  failure: string | null;
}

export interface Batch {
  readonly id: number;
  request: RequestId | null;
  /** Whether the batch is an empty placeholder for writes that a client is about to send directly. */
  isReserved: boolean;
  readonly clientEpoch: number;
  startedAt: number;
  /** An operation is `null` once it has its result. */
  readonly pending: (Pending | null)[];
  readonly results: (Result | null)[];
  remaining: number;
  generation: number;
  /** The number of resends at the current epoch. */
  retries: number;
  sentAt: number;
  /** The members that have been sent reads or values, each with the id of its unanswered probe. */
  recipients?: Map<NodeId, number | null>;
}

export interface Pending {
  readonly operation: Operation;
  readonly partition: number;
  /** A write collects the owners' clocks before it is stamped. A `get` enters the `write` phase to write back. */
  phase: 'clock' | 'read' | 'write';
  quorum: Quorum;
  /** The entry to write, or the merge of the answers so far. */
  entry: Entry | null;
  answered: NodeId[];
  /** In the `read` phase, the entry of each member in `answered`. */
  answers: (Entry | null)[];
}

/** The members that must answer an operation. During a transition, the old and the new owners must both answer. */
export interface Quorum {
  readonly owners: readonly NodeId[];
  readonly needed: number;
  readonly next: readonly NodeId[];
  readonly nextNeeded: number;
  /** The members of both lists. */
  readonly holders: readonly NodeId[];
  readonly fallbacks: readonly NodeId[];
  /** Whether fallbacks count for a write, or fewer owners suffice for a read. */
  readonly isSloppy: boolean;
  readonly repair: 'none' | 'background' | 'before-reply';
}

/** Pulls the differences in some partitions from one peer after another. */
export interface Job {
  readonly purpose: 'transfer' | 'anti-entropy' | 'check' | 'repair';
  readonly request: RequestId | null;
  readonly sources: { readonly peer: NodeId; partitions: readonly number[] }[];
  /** The position in the first source's first partition, or `null` before the roots have been compared. */
  cursor: Cursor | null;
  /** The id of the request in flight, or `null` if a paced transfer waits for the host. */
  id: number | null;
  askedAt: number;
  sentAt: number;
  /** Whether a large chunk has arrived. A pull is then repeated only after the answer to a probe, which has this id. */
  hasLargeChunks?: boolean;
  probe?: number | null;
  behind: number;
  readonly samples: { readonly key: string; readonly peer: NodeId }[];
  readonly unreachable: NodeId[];
}

export interface Transfer {
  readonly total: number;
  done: number;
  keys: number;
  bytes: number;
  /** The `transfer` requests that wait for the next chunk. */
  readonly requests: RequestId[];
  /** Whether the partitions are durable and the hints delivered, so that the transition can end. */
  isReady: boolean;
}

export interface Handoff extends Entries {
  readonly id: number;
  readonly sentAt: number;
  waiting: readonly NodeId[];
  /** Set when an earlier handoff is acknowledged too late. This one then gets the time of an operation. */
  isSlow?: true;
}

export interface Purge {
  id: number;
  phase: PurgePhase;
  readonly tombstones: Map<string, Entry>;
  bytes: number;
  waiting: readonly NodeId[];
  sentAt: number;
}
