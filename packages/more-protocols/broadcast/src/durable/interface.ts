/** The requests, replies and indications that all crash-recovery broadcasts share. */
import type { Ticks } from '@troupe/protocol';
import type { BroadcastIndication, BroadcastRequest, GroupOptions } from '../group.ts';

/** The options of a crash-recovery broadcast. */
export interface DurableBroadcastOptions extends GroupOptions {
  /** A member rejects broadcasts while its log has this many messages. @default 65536, or more for a large checkpoint */
  readonly logEntriesMax?: number;
  /** A member rejects broadcasts while the messages in its log have this many bytes. @default 64 MiB, or more for a large checkpoint */
  readonly logBytesMax?: number;
  /** How long a member waits before it checks for lost messages, or retries a failed write. @default 50 */
  readonly retransmitTicks?: Ticks;
  /**
   * How many members, including itself, a restarted member must compare its store with before it accepts a broadcast.
   * If the store is an old copy and none of them can tell, the new broadcasts can be lost.
   *
   * @default a majority
   */
  readonly restartQuorum?: number;
}

/** A request to a crash-recovery broadcast. A message is plain data of at most 4 MiB. */
export type DurableBroadcastRequest<M, State = unknown> =
  | BroadcastRequest<M>
  /** Replaces the deliveries up to `index` with the state that they have produced. The state is copied. */
  | {
      readonly kind: 'checkpoint';
      readonly index: number;
      readonly state: State;
      /** Writes the checkpoint now, and replies when it is durable. */
      readonly flush?: boolean;
    };

/** Reports that a request had no effect. */
export interface BroadcastRejection {
  readonly kind: 'rejected';
  /** A request that met a full log can be repeated later. */
  readonly reason: 'log-full' | 'invalid';
  /** An explanation for people. */
  readonly detail: string;
}

/** The reply of a crash-recovery broadcast. An accepted message is durable, and this member has delivered it. */
export type DurableBroadcastReply = { readonly kind: 'accepted' } | BroadcastRejection;

/** A delivery of a crash-recovery broadcast. */
export interface DurableDelivery<M> extends BroadcastIndication<M> {
  /** Numbers this member's deliveries from 1. A delivery that is replayed after a restart has the same index. */
  readonly index: number;
  /** Asks the layer above to request a `checkpoint` after it has handled this message. */
  readonly isCheckpointDue: boolean;
}

/** An indication of a crash-recovery broadcast. It indicates a rejection only if the request wanted no reply. */
export type DurableBroadcastIndication<M, State = unknown> =
  | DurableDelivery<M>
  /** The layer above must replace its state with this checkpoint. The deliveries after `index` follow. */
  | { readonly kind: 'restore'; readonly index: number; readonly state: State }
  | BroadcastRejection;
