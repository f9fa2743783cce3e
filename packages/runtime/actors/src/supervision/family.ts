/** The supervision tree. Children are kept in start order and may run on other nodes. */

import type { Cell } from '../cell/cell.ts';
import type { Link } from '../collections/chain.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ActorRef } from '../send/ref.ts';
import type { RemoteParent } from './remote-child.ts';
import type { SupervisedChild } from './supervisor-core.ts';

export type Parent = Cell | RemoteParent;

/** A failed start. The error is wrapped because any value can be thrown, including undefined. */
export interface Failure {
  readonly error: unknown;
}

/** A local or remote child, as its supervisor sees it. */
export interface Child extends SupervisedChild, Link<Child> {
  readonly ref: ActorRef;
  /** The argument of `init`. */
  readonly argument: unknown;
  /**
   * Ends the current incarnation, so that the child can be revived or discarded. Calls `done` immediately if it has
   * already ended.
   */
  halt(reason: StopReason, done: () => void): void;
  /** Starts a new incarnation of a child that has ended. */
  revive(reason: StopReason, done: (failure?: Failure) => void): void;
  /** Stops the child permanently. */
  discard(reason: StopReason, done: () => void): void;
  /** Whether the incarnation has ended and the child has not been revived yet. */
  readonly hasEnded: boolean;
  /** Whether the child's node is restarting. If so, `then` is called when the node is up or has been given up. */
  awaitsNode(then: () => void): boolean;
}
