/** The requests that a member accepts, its replies, and its indications to the host. */
import type { Answered, NodeId } from '@troupe/protocol';
import type { Entry } from '../data/entry.ts';
import type { Operation, Result, Value } from '../data/operations.ts';
import type { Failure } from '../errors.ts';
import type { Ring, RingCommand } from '../ring/ring.ts';
import type { DirectReply, FetchRequest, ReserveRequest, StoreRequest } from './direct-requests.ts';
import type { Cursor } from './messages.ts';

/** A batch of operations. Any member can coordinate it. `DhtClient` builds these requests. */
export interface BatchRequest {
  readonly kind: 'batch';
  readonly operations: readonly Operation[];
  /** The client's session token. The member orders these writes after everything that the session has seen. */
  readonly token: number;
  /** The epoch of the client's ring. */
  readonly epoch: number;
}

/** The results of a batch, in the order of its operations. */
export interface BatchReply {
  readonly kind: 'batch';
  readonly results: readonly Result[];
  readonly token: number;
  /** The member's ring, if it is newer than the client's. */
  readonly ring: Ring | null;
}

/** The progress of the transfers into one member at the current epoch. */
export interface TransferProgress {
  readonly kind: 'transfer';
  readonly epoch: number;
  /** Each pair of a partition and an old owner counts once. The transfer is complete when `done` equals `total`. */
  readonly done: number;
  readonly total: number;
  /** The keys that this member lacked or had in an older version. */
  readonly keys: number;
  readonly bytes: number;
}

/** What one member found by comparing its partitions with every other replica. */
export interface SyncReport {
  readonly kind: 'sync';
  readonly member: NodeId;
  /** The number of times that a peer had a version that this member lacked. After `repair`, the member has them. */
  readonly behind: number;
  /** The first 100 of these differences. */
  readonly samples: readonly { readonly key: string; readonly peer: NodeId }[];
  /** The peers that could not be compared, because they timed out or the ring changed. */
  readonly unreachable: readonly NodeId[];
}

/** One page of a scan. */
export interface ScanReply {
  readonly kind: 'scan';
  readonly items: readonly { readonly key: string; readonly values: readonly Value[] }[];
  /** The cursor of the next page, or `null` after the last page. */
  readonly cursor: number | null;
}

/** Asks for the next keys of a member in the order that all members share: by leaf, and then by key. */
export interface ListRequest {
  readonly kind: 'list';
  /** The position after which the page starts. The first page starts at `[0, null]`. */
  readonly cursor: Cursor;
  readonly limit: number;
  readonly prefix: string;
  /** Includes the values in the entries, for a backup. */
  readonly withValues?: boolean;
  /** The epoch of the client's ring. */
  readonly epoch: number;
}

/** One page of a member's keys, including the deleted ones. */
export interface ListReply {
  readonly kind: 'list';
  readonly keys: readonly string[];
  /** The versions of each key, with empty values. */
  readonly entries: readonly Entry[];
  /** The last position that the page covers, or `null` if it reaches the end. */
  readonly cursor: Cursor | null;
  readonly generation: number;
  /** The member's ring, if it is newer than the client's. */
  readonly ring: Ring | null;
}

/** Counts of events since the member started. */
export interface DhtCounters {
  reads: number;
  writes: number;
  failures: number;
  readRepairs: number;
  hintsStored: number;
  hintsDelivered: number;
  antiEntropyRepairs: number;
  tombstonesPurged: number;
}

/** A member's view of the store. */
export interface DhtStatus {
  readonly kind: 'status';
  readonly member: NodeId;
  /** An `outside` member has not joined yet, has left, or has lost its data and waits for a new epoch. */
  readonly role: 'outside' | 'joining' | 'active' | 'leaving';
  readonly ring: Ring;
  readonly suspected: readonly NodeId[];
  /** The stored keys that have a value, including hints. */
  readonly keys: number;
  readonly tombstones: number;
  /** The entries that this member holds for other members. */
  readonly hints: number;
  /** The partitions that have lost every replica, and so their keys, since this member started. */
  readonly lostPartitions: readonly number[];
  readonly transfer: TransferProgress;
  /** The reason for the last failed disk write, or `null` once a write has succeeded. */
  readonly diskFailure: string | null;
  /** Present if the member has stopped serving, because its records are older than a purge that it acknowledged. */
  readonly isOutdated?: true;
  /** Present while the member is low on memory. */
  readonly memoryProblem?: string;
  readonly counters: Readonly<DhtCounters>;
}

/** @internal A request to a member. A malformed request is answered with a {@link Failure}. */
export type DhtRequest =
  | Answered<BatchRequest, BatchReply | Failure>
  | Answered<FetchRequest, DirectReply>
  | Answered<ReserveRequest, DirectReply>
  | Answered<StoreRequest, DirectReply>
  | Answered<ListRequest, ListReply | Failure>
  /** Passes on a ring that consensus has committed. Older rings are ignored. Members forward rings to each other. */
  | Answered<{ readonly kind: 'ring'; readonly ring: Ring }, { readonly kind: 'done' } | Failure>
  /** Replaces the set of members that the failure detector considers unreachable. */
  | Answered<{ readonly kind: 'suspect'; readonly members: readonly NodeId[] }, { readonly kind: 'done' } | Failure>
  /** Pulls one chunk if `pacedTransfers` is set. The reply follows the next chunk, a timeout or a ring change. */
  | Answered<{ readonly kind: 'transfer' }, TransferProgress>
  /** Compares this member with the other replicas. Send it to every member to cover the whole store. */
  | Answered<{ readonly kind: 'check' | 'repair' }, SyncReport | Failure>
  /** Lists the live keys that this member stores. Start with cursor 0. A page can slightly exceed `limit`. */
  | Answered<
      { readonly kind: 'scan'; readonly cursor: number; readonly limit: number; readonly prefix?: string },
      ScanReply | Failure
    >
  | Answered<{ readonly kind: 'status' }, DhtStatus>;

/** @internal A member's reply to a request. */
export type DhtReply =
  | BatchReply
  | DirectReply
  | ListReply
  | TransferProgress
  | SyncReport
  | ScanReply
  | DhtStatus
  | { readonly kind: 'done' }
  | Failure;

/** @internal A notification to the host. */
export type DhtIndication =
  /** The member has started or has adopted a new ring. If `transfer.total` is not 0, it has partitions to pull. */
  | { readonly kind: 'ring'; readonly ring: Ring; readonly transfer: TransferProgress }
  /**
   * The host must submit the command to the control machine and pass the resulting ring back in a `ring` request. The
   * member repeats the indication until the ring changes, so the host does not have to retry.
   */
  | { readonly kind: 'propose'; readonly command: RingCommand };
