/** A member's options and their defaults. */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { LogPosition } from './log/entry.ts';

/** The options of one Raft member. */
export interface RaftOptions {
  /** This member's id. */
  readonly self: NodeId;
  /**
   * The initial voters. They are used only if the store is empty. A member that is not among them waits until a leader
   * adds it.
   */
  readonly nodes: readonly NodeId[];
  /**
   * For a joining member, the position that was committed when it joined. An earlier member of this name may have
   * acknowledged it and lost its disk, so this member votes only for candidates that have it, and rejects leaders of
   * earlier terms. It is used only if the store is empty. With many groups, give a position later than that of every
   * group.
   */
  readonly joinedAfter?: LogPosition;
  /** The cluster's name. A store written for another cluster is rejected. */
  readonly cluster: string;
  /**
   * Each election timeout is drawn uniformly between this value and twice this value. @units ticks @paper Raft §9.3
   *
   * @default 150
   */
  readonly electionTimeoutTicks?: Ticks;
  /** The interval between heartbeats. @units ticks @default 30 */
  readonly heartbeatTicks?: Ticks;
  /**
   * Whether a member checks that it could win before it starts an election. @paper Ongaro's thesis §9.6
   *
   * @default true
   */
  readonly preVote?: boolean;
  /**
   * Whether a leader steps down if no quorum answers within an election timeout. @paper Ongaro's thesis §6.2
   *
   * @default true
   */
  readonly checkQuorum?: boolean;
  /**
   * Enables lease reads, given the largest difference in rate between two clocks. Null disables them. They need
   * `checkQuorum` here and at a quorum of voters, whose election timeouts must be at least as long as this member's.
   * @paper Ongaro's thesis §6.4.1
   * @default null
   */
  readonly leaseReads?: { readonly driftPerMillionMax: number } | null;
  /**
   * The largest command. At most 64 MiB minus 1 KiB, because 64 MiB is the largest entry of a volume. @units bytes
   *
   * @default 8 MiB
   */
  readonly commandBytesMax?: number;
  /** The most entry data in one message. A larger entry is sent alone. @units bytes @default 256 KiB */
  readonly appendBytesMax?: number;
  /** The most entries in one message. @default 1024 */
  readonly appendEntriesMax?: number;
  /** The most messages with entries in flight to one member. @default 4 */
  readonly inflightMax?: number;
  /**
   * While small proposals arrive in quick succession, followers that the quorum does not need receive them in batches,
   * at most this much later. With 0, every follower receives each entry immediately. @units ticks
   * @default 10 ms within one process if the members are on disk or on several threads, otherwise 0
   */
  readonly thriftyTicks?: Ticks;
  /**
   * A group that has been idle for this long stops its heartbeats and timers until it is used again. It then replaces a
   * failed leader only when a request needs one. With 0 it never quiesces. `coalesce` uses the election timeout by
   * default, and detects failed nodes itself. @units ticks
   * @default 0
   */
  readonly quiesceTicks?: Ticks;
  /**
   * The most data that a leader holds before it is committed and on its own disk. Further proposals are rejected.
   * @units bytes
   * @default 64 MiB
   */
  readonly uncommittedBytesMax?: number;
  /** The most reads that may wait at one member. @default 16384 */
  readonly waitingReadsMax?: number;
  /**
   * A log snapshot is taken at least once in this many applied entries. Voters stagger their snapshots. With 0,
   * snapshots are taken only on request.
   * @default 65536
   */
  readonly snapshotEntries?: number;
  /**
   * A log snapshot is also taken once the entries reach this size, counting 64 bytes of overhead each. 0 means no
   * limit. @units bytes
   * @default 64 MiB
   */
  readonly snapshotBytes?: number;
  /** How many entries are kept after they are covered by a log snapshot, for slightly lagging members. @default 4096 */
  readonly retainedEntries?: number;
  /** The size limit of those entries. @units bytes @default 16 MiB */
  readonly retainedBytes?: number;
  /** The size of one chunk of a log snapshot. @units bytes @default 256 KiB */
  readonly snapshotChunkBytes?: number;
}

/** The upper limit of `commandBytesMax`. @units bytes */
export const COMMAND_BYTES_MAX: number = 2 ** 26 - 1_024;

/** The upper limit of `joinedAfter.term`. The whole cluster adopts that term, so it must leave room for further elections. */
export const JOINED_TERM_MAX: number = 2 ** 47;

/** The default values of `RaftOptions`. */
export const RAFT_DEFAULTS = {
  electionTimeoutTicks: 150 as Ticks,
  heartbeatTicks: 30 as Ticks,
  preVote: true,
  checkQuorum: true,
  leaseReads: null,
  // A key-value compare-and-set holds two values of up to 1 Mi characters, and a character may take three bytes.
  commandBytesMax: 1 << 23,
  appendBytesMax: 1 << 18,
  appendEntriesMax: 1_024,
  inflightMax: 4,
  thriftyTicks: 0 as Ticks,
  quiesceTicks: 0 as Ticks,
  uncommittedBytesMax: 1 << 26,
  waitingReadsMax: 16_384,
  snapshotEntries: 65_536,
  snapshotBytes: 1 << 26,
  retainedEntries: 4_096,
  retainedBytes: 1 << 24,
  snapshotChunkBytes: 1 << 18,
} as const satisfies Partial<RaftOptions>;
