/** The calls that a coordinator makes to its participants. Each is idempotent, and is repeated until it is answered. */
import type { NodeId, Ticks } from '@troupe/protocol';
import type { Horizon, TransactionId } from './horizon.ts';

/** The commit protocol of a transaction. */
export type CommitProtocol = 'two-phase' | 'three-phase';

/** A coordinator's request to a participant. */
export type ParticipantRequest =
  | {
      readonly kind: 'prepare';
      readonly id: TransactionId;
      readonly payload: unknown;
      /** A name that is unique across logs. The participant stores it for its hooks. */
      readonly globalId?: string;
      /** The settings of the termination protocol. Null in two-phase commit. */
      readonly threePhase: { readonly participants: readonly NodeId[]; readonly timeoutTicks: Ticks } | null;
    }
  /** `inquire` asks for a report. A participant that has not voted aborts first. */
  | { readonly kind: 'precommit' | 'commit' | 'abort' | 'inquire'; readonly id: TransactionId }
  | { readonly kind: 'forget'; readonly horizon: Horizon };

/** A participant's durable state in a transaction. `aborted` is both a no vote and the acknowledgement of an abort. */
export interface ParticipantReport {
  readonly kind: 'report';
  readonly id: TransactionId;
  readonly state: 'prepared' | 'precommitted' | 'committed' | 'aborted' | 'forgotten';
  /** Why the participant voted no. */
  readonly reason: string | null;
}

/** A participant's reply to a `ParticipantRequest`. */
export type ParticipantReply =
  | ParticipantReport
  /** A no vote from a participant that has not finished its abort. It is not an acknowledgement. */
  | { readonly kind: 'voted-no'; readonly id: TransactionId; readonly reason: string }
  | { readonly kind: 'forgot'; readonly version: string }
  /** The request was dropped in favour of a later copy. */
  | { readonly kind: 'superseded' };

export const report = (
  id: TransactionId,
  state: ParticipantReport['state'],
  reason: string | null = null,
): ParticipantReport => ({ kind: 'report', id, state, reason });
