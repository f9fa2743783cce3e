/** The types of dead letters. */

import type { Stat } from '../kernel/stats.ts';
import type { ActorRef, Ref } from '../send/ref.ts';

/** Why a message was not delivered to a handler. */
export type DeadLetterReason =
  /** The actor had stopped or never existed. */
  | 'stopped'
  /** The mailbox was full, and the overflow rule dropped the message. */
  | 'overflow'
  /** A newer message with the same key replaced it. */
  | 'coalesced'
  /** The target's node is down, or the node restarted and the actor was not restarted in time. */
  | 'node-down'
  /** The message was in a mailbox on a node that exited. Only the number of such messages is known. */
  | 'lost-with-node'
  /** The message crashed its node twice. */
  | 'quarantined'
  /**
   * The message came from another node and could not be decoded, or it had a `share`d value that cannot be sent to
   * another node.
   */
  | 'malformed'
  /** The sender's incarnation had already ended. */
  | 'revoked';

/** A message that was not delivered to a handler. */
export interface DeadLetter {
  /** The actor that the message was sent to. */
  readonly target: Ref<unknown>;
  /** The message kind. */
  readonly kind: string;
  /** The message payload. Undefined if it could not be decoded. */
  readonly payload: unknown;
  /** Why the message was not delivered. */
  readonly reason: DeadLetterReason;
  /** The sender, if it is an actor. */
  readonly sender: Ref<unknown> | undefined;
  /** The name of the node on which the message became a dead letter. */
  readonly node: string;
  /** When that happened, in milliseconds since the Unix epoch. */
  readonly at: number;
}

/** A dead letter as it is sent to the main node. */
export interface SentLetter {
  readonly target: ActorRef;
  readonly kind: number;
  readonly payload: unknown;
  readonly reason: DeadLetterReason;
  readonly sender: ActorRef | undefined;
  readonly at: number;
}

/** The counter for each reason. */
export const REASONS = {
  stopped: 'DeadStopped',
  overflow: 'DeadOverflow',
  coalesced: 'DeadCoalesced',
  'node-down': 'DeadNodeDown',
  'lost-with-node': 'DeadLostWithNode',
  quarantined: 'DeadQuarantined',
  malformed: 'DeadMalformed',
  revoked: 'DeadRevoked',
} as const satisfies { readonly [R in DeadLetterReason]: keyof typeof Stat };
