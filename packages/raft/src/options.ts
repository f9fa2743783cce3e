/** Options of a member, and their defaults. */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { LogPosition } from './entry.ts';

export interface RaftOptions {
  readonly self: NodeId;
  /**
   * The voters that the cluster begins with: looked at only by a member that has nothing on disk. One that is not among
   * them joins: it waits until a leader adds it.
   */
  readonly nodes: readonly NodeId[];
  /**
   * Of one that joins: what is committed by then. One of its name may have had that on a disk which is gone, so it votes for nobody
   * who lacks it, and follows nobody of an earlier term. Looked at only by a member that has nothing on disk. One for many groups is later
   * than what any of them has.
   */
  readonly joinedAfter?: LogPosition;
  /** Names the cluster. A store that was written for another is refused. */
  readonly cluster: string;
  /** A timeout is drawn evenly from this up to twice this, anew for each election. @units ticks @paper Raft §9.3 */
  readonly electionTimeoutTicks?: Ticks;
  readonly heartbeatTicks?: Ticks;
  /** A candidate first asks whether it could win. @paper Ongaro's thesis §9.6 */
  readonly preVote?: boolean;
  /** A leader that hears from no quorum for an election timeout steps down. @paper Ongaro's thesis §6.2 */
  readonly checkQuorum?: boolean;
  /**
   * Reads by lease: how far two clocks may differ in rate. Null: off. Needs `checkQuorum`, here and at a quorum of the voters,
   * whose election timeouts must be as long as this member's. @paper Ongaro's thesis §6.4.1
   */
  readonly leaseReads?: { readonly driftPerMillionMax: number } | null;
  /** One command. At most 1 KiB less than 64 MiB, which is the largest entry of a volume. @units bytes */
  readonly commandBytesMax?: number;
  /** Entries of one message. @units bytes; a single larger entry goes alone */
  readonly appendBytesMax?: number;
  readonly appendEntriesMax?: number;
  /** Messages with entries that may be under way to one member. */
  readonly inflightMax?: number;
  /**
   * While small proposals follow one another closely, voters that a quorum can do without get entries gathered, at most so much later.
   * 0: all get each at once. That is the default, but on threads with disks, where it is 10 ms. @units ticks
   */
  readonly thriftyTicks?: Ticks;
  /** What a leader holds that is not committed, or not on its own disk; more is refused. @units bytes */
  readonly uncommittedBytesMax?: number;
  /** Reads that may wait at one member. */
  readonly waitingReadsMax?: number;
  /** A log snapshot is taken before more entries than these were applied since the last: voters take turns; 0: only where asked. */
  readonly snapshotEntries?: number;
  /** Or once they take so much in the log, each with 64 bytes beside its data; 0: whatever they take. @units bytes */
  readonly snapshotBytes?: number;
  /** Entries kept behind a log snapshot, for members that are a little behind. */
  readonly retainedEntries?: number;
  /** And no more of them than take so much. @units bytes */
  readonly retainedBytes?: number;
  /** One chunk of a log snapshot. @units bytes */
  readonly snapshotChunkBytes?: number;
}

/** Of `commandBytesMax`. @units bytes */
export const COMMAND_BYTES_MAX: number = 2 ** 26 - 1_024;

export const RAFT_DEFAULTS = {
  electionTimeoutTicks: 150 as Ticks,
  heartbeatTicks: 30 as Ticks,
  preVote: true,
  checkQuorum: true,
  leaseReads: null,
  // A key-value store's compare-and-set has two values of 1 MiB, measured by characters, of which each may take three bytes.
  commandBytesMax: 1 << 23,
  appendBytesMax: 1 << 18,
  appendEntriesMax: 1_024,
  inflightMax: 4,
  thriftyTicks: 0 as Ticks,
  uncommittedBytesMax: 1 << 26,
  waitingReadsMax: 16_384,
  snapshotEntries: 65_536,
  snapshotBytes: 1 << 26,
  retainedEntries: 4_096,
  retainedBytes: 1 << 24,
  snapshotChunkBytes: 1 << 18,
} as const satisfies Partial<RaftOptions>;
