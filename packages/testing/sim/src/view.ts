/** The input to properties: a global view of all nodes at one instant. */
import type { CoreShape, NodeId, RequestId, Ticks } from '@troupe/protocol';

/** One node, as properties see it. */
export interface NodeView<S extends CoreShape> {
  /** The id of the node. */
  readonly id: NodeId;
  /** Whether the node is running. */
  readonly isUp: boolean;
  /**
   * Whether the node is a correct process: it has not crashed or omitted messages in this run, and is not Byzantine.
   */
  readonly isCorrect: boolean;
  /** Whether `byzantine` applies to the node in this run. */
  readonly isByzantine?: boolean;
  /**
   * Counts the node's events, including starts and crashes. If it is unchanged, so is everything else about the node
   * except its clock. Always 0 in the explorer.
   */
  readonly steps: number;
  /** The node's local time. Always 0 in the explorer unless `exploration.clock` is set. */
  readonly now: Ticks;
  /** The core's state, or its last state if the node is down. Do not mutate it. */
  readonly state: S['State'];
  /** The state the node would recover if it crashed now and lost all unacknowledged writes. Do not mutate it. */
  readonly durable: S['Durable'] | undefined;
}

/** The whole system at one instant, as properties see it. */
export interface View<S extends CoreShape, O> {
  /** The global virtual time, which nodes cannot read. Always 0 in the explorer. */
  readonly now: Ticks;
  /** All nodes, in id order. */
  readonly nodes: readonly NodeView<S>[];
  /** The observer's accumulated value, or `undefined` if the simulation has no observer. */
  readonly observed: O;
  /** @internal Only the explorer has it. A property calls it to be reported as not decided. */
  readonly cannotDecide?: (reason: string) => void;
  /** @internal Set in an exploration in which timers fire although `now` stays 0. */
  readonly timersIgnoreClock?: boolean;
}

/** An externally visible event, as reported to an `Observer`. */
export type Occurrence<S extends CoreShape> =
  | { readonly kind: 'request'; readonly node: NodeId; readonly id: RequestId; readonly request: S['Request'] }
  | { readonly kind: 'reply'; readonly node: NodeId; readonly id: RequestId; readonly reply: S['Reply'] }
  | { readonly kind: 'indication'; readonly node: NodeId; readonly indication: S['Indication'] }
  | { readonly kind: 'applied'; readonly node: NodeId; readonly command: S['Command']; readonly result: S['Result'] }
  | { readonly kind: 'crash'; readonly node: NodeId }
  | { readonly kind: 'restart'; readonly node: NodeId };

/** @internal A request to a node, with its first reply. */
export interface ClientCall<S extends CoreShape> {
  readonly node: NodeId;
  readonly at: number;
  readonly request: S['Request'];
  replied?: { readonly at: number; readonly reply: S['Reply'] };
}

/**
 * Maintains a history variable: the facts about the past that properties need. The value must be plain data. Keep it
 * small, because the explorer clones and fingerprints it as part of every state.
 */
export interface Observer<S extends CoreShape, O> {
  /** Returns the initial value. */
  readonly init: (nodes: readonly NodeId[]) => O;
  /** Updates `observed` in place for each occurrence, in order. `now` is the virtual time, or 0 in the explorer. */
  readonly on: (observed: O, occurrence: Occurrence<S>, now: Ticks) => void;
}

/** A check on the system. Returns `true` if it holds, or else `false` or a description of the problem. */
export type Property<S extends CoreShape, O> = (view: View<S, O>) => boolean | string;

/** Properties, keyed by the names used in reports. */
export type Properties<S extends CoreShape, O> = Readonly<Record<string, Property<S, O>>>;
