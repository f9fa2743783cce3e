/** The result of `system.trace()`: the events that a system's nodes recorded, as plain data. */

import type { RecordedKind } from './trace-memory.ts';

/** An actor in a trace. */
export interface TracedActor {
  /** The name of its definition. */
  readonly type: string;
  /** The name given to `spawn`, if any. */
  readonly name?: string;
  /** The actor's id, which is unique on its node. */
  readonly id: number;
}

/** A message in a trace. */
export interface TracedMessage {
  /** A unique id, shared by the message's `send`, `receive`, `begin` and `end` events. */
  readonly id: string;
  /** The type of the message. `failure` is the rejection of an ask, and `control` is a message between runtimes. */
  readonly frame: 'tell' | 'ask' | 'reply' | 'failure' | 'control';
  /** The actor that a tell or an ask was sent to. */
  readonly target?: TracedActor;
}

/** An event in a trace. */
export interface TraceEvent {
  /**
   * - `start`, `crash`: a node incarnation started or crashed. A crash is observed by the main node.
   * - `send`: a message was sent to another node or to a local actor.
   * - `receive`: a message arrived from another node.
   * - `begin`, `end`: a handler was called, or finished.
   * - `spawn`, `stop`, `fail`, `restart`: an actor's lifecycle changed.
   * - `timer`: an actor's timer fired.
   * - `node-down`, `node-up`: the main node learned that `peer` went down or came up.
   */
  readonly kind: RecordedKind | 'crash';
  /** The name of the node on which the event happened. */
  readonly node: string;
  /** The incarnation number of the node, starting at 1. */
  readonly life: number;
  /**
   * Monotonic time in milliseconds, comparable across the nodes of one machine. Events in one batch share its start
   * time.
   */
  readonly at: number;
  /**
   * The Lamport time, which is greater than that of every event that happened before. A crash has that of the node's
   * last event.
   */
  readonly lamport: number;
  /** The stamp of the system's clock. It is absent if there is no clock or the stamp is too large to record. */
  readonly stamp?: unknown;
  /** The actor that the event belongs to. It is absent for the application and for the node itself. */
  readonly actor?: TracedActor;
  /** The message kind, the reason, or the operation of a control message. */
  readonly text: string;
  /** On the `begin` of a protocol's member: the called handlers, or the `kind` of the core's message or request. */
  readonly label?: string;
  /** The other node involved. */
  readonly peer?: string;
  /** The message that the event is about. */
  readonly message?: TracedMessage;
}

/** One incarnation of a node in a trace. */
export interface TracedLife {
  /** The name of the node. */
  readonly node: string;
  /** The incarnation number, starting at 1. */
  readonly life: number;
  /** The total number of events recorded. */
  readonly recorded: number;
  /** The number of events that were overwritten by newer ones. */
  readonly dropped: number;
  /** The number of corrupt entries in the node's trace memory. */
  readonly refused: number;
  /** Why the incarnation exited, if it did. */
  readonly ended?: string;
}

/** The recorded history of a system, as returned by `system.trace()`. */
export interface SystemTrace {
  /** The kind of the system's clock, if it has one. */
  readonly clock?: string;
  /** The last four incarnations of each node, oldest first. */
  readonly lives: readonly TracedLife[];
  /** The events in causal order. Concurrent events are ordered by physical time. */
  readonly events: readonly TraceEvent[];
}
