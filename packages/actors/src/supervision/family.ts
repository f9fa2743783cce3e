/** The tree: who is whose child, in start order. Children may live on other nodes. */

import type { Cell } from '../cell.ts';
import type { Link } from '../chain.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { ActorRef } from '../ref.ts';
import type { RemoteParent } from './remote-child.ts';
import type { SupervisedChild } from './supervisor-core.ts';

export type Parent = Cell | RemoteParent;

/** Of a start: anything can be thrown, also nothing. */
export interface Failure {
  readonly error: unknown;
}

/** A child as its supervisor handles it, wherever it lives. */
export interface Child extends SupervisedChild, Link<Child> {
  readonly ref: ActorRef;
  /** Ends the incarnation, to be revived or discarded; at once where it has ended by itself. */
  halt(reason: StopReason, done: () => void): void;
  /** Starts the next incarnation of one that has ended. */
  revive(reason: StopReason, done: (failure?: Failure) => void): void;
  /** Stops it for good. */
  discard(reason: StopReason, done: () => void): void;
  /** It has ended and was not revived yet. */
  readonly hasEnded: boolean;
  /** Whether its node is on its way up; `then` is called when it is up, or stays down. */
  awaitsNode(then: () => void): boolean;
}
