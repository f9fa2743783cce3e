/** The options, state and shape of the two-phase commit core. */
import type { NodeId, RequestId, Shape, Ticks } from '@troupe/protocol';
import type {
  CommitDurable,
  CommitIndication,
  CommitMessage,
  CommitRecord,
  CommitReply,
  CommitRequest,
  Decision,
  Vote,
} from './messages.ts';

/** Options for `twoPhaseCommit`. */
export interface CommitOptions {
  /** The id of this node. */
  readonly self: NodeId;
  /** All nodes of the transaction. Every node other than the coordinator is a participant. */
  readonly nodes: readonly NodeId[];
  /** The node that collects the votes and decides. */
  readonly coordinator: NodeId;
  /**
   * How long the coordinator waits for votes before it aborts.
   *
   * @units ticks
   * @default 100
   */
  readonly voteTicks?: Ticks;
  /**
   * The interval at which an in-doubt participant asks all other nodes for the outcome, once `voteTicks` has passed.
   *
   * @units ticks
   * @default 50
   */
  readonly askTicks?: Ticks;
  /**
   * The delay before a failed write is retried.
   *
   * @units ticks
   * @default 20
   */
  readonly retryTicks?: Ticks;
}

export interface Settings {
  readonly self: NodeId;
  readonly coordinator: NodeId;
  /** Sorted by id. */
  readonly participants: readonly NodeId[];
  readonly voteTicks: Ticks;
  readonly askTicks: Ticks;
  readonly retryTicks: Ticks;
}

/** The state of a transaction's coordinator. */
export interface CoordinatorState extends Settings {
  readonly role: 'coordinator';
  /** In `deciding`, the decision has been made but is not durable yet. */
  phase: 'idle' | 'preparing' | 'deciding' | 'decided';
  /** The participants that have voted yes. */
  readonly yes: Set<NodeId>;
  /** The `begin` requests that are waiting for the outcome. */
  readonly waiting: RequestId[];
  decision: Decision | undefined;
}

/** The state of a transaction's participant. */
export interface ParticipantState extends Settings {
  readonly role: 'participant';
  /** In `voting`, the vote is not durable yet. In `prepared`, the node has voted yes and cannot decide on its own. */
  phase: 'working' | 'voting' | 'prepared' | 'deciding' | 'decided';
  /** Whether the coordinator has asked for this node's vote. */
  asked: boolean;
  vote: Vote | undefined;
  /** The `vote` request to reply to once the vote is durable. */
  voter: RequestId | null;
  decision: Decision | undefined;
}

/** The state of one node in a transaction. */
export type CommitState = CoordinatorState | ParticipantState;

/** The shape of the `twoPhaseCommit` core. */
export type TwoPhaseCommit = Shape<{
  Options: CommitOptions;
  Durable: CommitDurable;
  State: CommitState;
  Message: CommitMessage;
  Timer: 'vote' | 'ask' | 'retry';
  Token: 'vote' | 'decision';
  Record: CommitRecord;
  Request: CommitRequest;
  Reply: CommitReply;
  Indication: CommitIndication;
}>;
