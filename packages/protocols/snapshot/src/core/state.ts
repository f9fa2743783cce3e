/** The options, limits, state and shape of a core with snapshots. */
import type { CoreShape, Effects, Name, NodeId, RequestId, ScopedName, Ticks } from '@troupe/protocol';
import type { CoreSnapshot, GlobalSnapshot, LocalSnapshot } from './global-snapshot.ts';
import type { AbortReason, SnapshotMessage } from './messages.ts';
import type { RestoredPart } from './restore.ts';
import type { SnapshotRules } from './rules.ts';
import type { ChannelEnds, Topology } from './topology.ts';

/** The options that `withSnapshots` adds to those of its core. */
export interface SnapshotOptions {
  /** The id of this node. */
  readonly self: NodeId;
  /** All nodes, including this one. */
  readonly nodes: readonly NodeId[];
  /** Every channel that the cores send on. By default, each node has a channel to every node, including itself. */
  readonly channels?: readonly ChannelEnds[];
  /**
   * The delivery order of each channel. `'fifo'`, as between Troupe's threads, uses the Chandy-Lamport algorithm.
   * `'any'` allows reordering and uses the Lai-Yang algorithm. In both cases, messages must not be lost or duplicated.
   *
   * @default 'fifo'
   */
  readonly order?: 'fifo' | 'any';
  /**
   * How long an initiator waits for all parts before it aborts the snapshot.
   *
   * @units ticks
   * @default 1_000
   */
  readonly snapshotTicks?: Ticks;
  /** A snapshot to resume from. Give all nodes the same one. A node that already has durable records ignores it. */
  readonly restore?: GlobalSnapshot;
}

/** The default values of `SnapshotOptions`. */
export const SNAPSHOT_DEFAULTS = {
  order: 'fifo',
  snapshotTicks: 1_000 as Ticks,
} as const satisfies Partial<SnapshotOptions>;

/** The maximum number of snapshots that a node takes part in concurrently. */
export const SNAPSHOTS_MAX = 16;
/** The maximum number of in-flight messages that a node records for one snapshot. */
export const IN_FLIGHT_MAX = 65_536;
/** The number of finished snapshot ids that a node remembers, so that a late marker does not restart one. */
export const ENDED_MAX = 1_024;

/** @internal This node's recording of one snapshot. */
export interface Recording {
  readonly id: string;
  readonly initiator: NodeId;
  /** The expiry time: twice the initiator's timeout, to allow for clock differences. */
  readonly until: Ticks;
  readonly core: CoreSnapshot<unknown, unknown>;
  /** The inbound channels, by sender. */
  readonly channels: Map<NodeId, RecordedChannel>;
  inFlight: number;
  isSent: boolean;
}

export interface RecordedChannel {
  readonly messages: unknown[];
  /** The total number of messages received on this channel that were sent before the cut. */
  received: number;
  /** The total to wait for, or `null` until the marker arrives. */
  expected: number | null;
}

/** @internal A snapshot that this node initiated and is collecting. */
export interface Taking {
  readonly id: string;
  readonly request: RequestId | null;
  readonly parts: Map<NodeId, LocalSnapshot>;
}

/** @internal */
export interface HeldSend {
  readonly to: NodeId;
  readonly message: unknown;
  readonly after: Name;
}

/** The state of the core that `withSnapshots` returns. */
export interface SnapshotState<State = unknown> {
  readonly topology: Topology;
  readonly order: 'fifo' | 'any';
  readonly snapshotTicks: Ticks;
  readonly self: NodeId;
  /** The inner core's state. */
  core: State;
  /** The core's active timers by label, each with its due time. */
  readonly timers: Map<string | number, { readonly timer: Name; readonly at: Ticks }>;
  durable: unknown;
  readonly persists: { readonly token: Name; readonly record: unknown }[];
  /**
   * Whether the restored snapshot's durable state has been persisted here. The core's records are held back until then.
   */
  hasBase: boolean;
  /**
   * The core's sends that wait for a persist. They are held here, not in the driver, so that a snapshot includes them.
   */
  held: HeldSend[];
  /** The labels of persists that failed and were not retried. */
  readonly failed: Set<string | number>;
  /** The total number of core messages sent to each node. */
  readonly sent: Map<NodeId, number>;
  readonly received: Map<NodeId, number>;
  readonly recordings: Map<string, Recording>;
  readonly takings: Map<string, Taking>;
  /** The ids of finished snapshots, oldest first. */
  readonly ended: Set<string>;
  /** Distinguishes this incarnation's snapshot ids from those of earlier incarnations. */
  incarnation: number;
  nextNumber: number;
  isRestarted: boolean;
  /** The part to resume from. It is cleared by the `start` event. */
  restored: RestoredPart | null;
}

/** The request that takes a global snapshot. Any node can receive it. */
export interface TakeSnapshot {
  readonly kind: 'take-global-snapshot';
}

/** The reply to `TakeSnapshot`: the snapshot, or the reason that it was aborted. */
export type SnapshotReply<State, Message> =
  | { readonly kind: 'global-snapshot'; readonly snapshot: GlobalSnapshot<State, Message> }
  | {
      readonly kind: 'global-snapshot-aborted';
      readonly id: string;
      readonly reason: AbortReason;
      /**
       * The nodes whose parts had not arrived. This includes nodes that were only waiting for another node's marker.
       */
      readonly missing: readonly NodeId[];
      /**
       * The missing nodes from which the initiator had not even received a marker. Look here for a node that is down.
       */
      readonly silent: readonly NodeId[];
    };

/** @internal */
type Scoped<N extends Name> = ScopedName<N | OwnName>;
/** The name of one of the snapshot protocol's own timers or tokens. */
export type OwnName = string;

/** The shape of the core that `withSnapshots` returns. */
export interface WithSnapshots<S extends CoreShape> {
  Options: S['Options'] & SnapshotOptions;
  Durable: { readonly core: S['Durable'] };
  State: SnapshotState<S['State']>;
  Message: SnapshotMessage<S['Message']>;
  Timer: Scoped<S['Timer']>;
  Token: Scoped<S['Token']>;
  Record:
    | { readonly kind: 'record'; readonly record: S['Record'] }
    | { readonly kind: 'restored'; readonly durable: S['Durable'] };
  Request: S['Request'] | TakeSnapshot;
  Reply: S['Reply'] | SnapshotReply<S['State'], S['Message']>;
  Indication: S['Indication'];
  Command: never;
  Result: never;
  LowerRequest: never;
  LowerReply: never;
  LowerIndication: never;
}

export const CORE = 0;
export const OWN = 1;

/** The context shared by the functions that handle one step. */
export interface Step {
  readonly state: SnapshotState;
  // biome-ignore lint/suspicious/noExplicitAny: the core's shape is known only at run time.
  readonly out: Effects<any>;
  readonly now: Ticks;
  readonly rules: SnapshotRules;
}
