/** A tell from one entity to another, and the limits on the tells of one handler. */

import type { MessageContext } from '@troupe/actors';
import type { Sequence, StepCall } from '../data/record.ts';

/** The most bytes in one payload, and in the tells of one handler, that are kept in the sender's record. */
export const MESSAGE_BYTES_MAX = 2 ** 19;
export const HANDLER_MESSAGE_BYTES_MAX = 3 * 2 ** 19;
/** The limits on a handler whose tells are kept in an attachment. A payload must fit in the receiver's record. */
export const ATTACHED_MAX = { payloadBytes: 2 ** 22, bytes: 2 ** 28, messages: 1_000_000 } as const;

export class Outgoing {
  /** The receiver's `type/key`. */
  readonly to: string;
  readonly kind: string;
  readonly payload: Uint8Array;
  readonly context: MessageContext | undefined;
  readonly stepCall: StepCall | undefined;
  readonly size: number;
  sequence: Sequence = UNNUMBERED;
  /** A message that is `staging` is never sent. A later save moves it to the staging table. */
  status: 'unsaved' | 'staging' | 'in-flight' | 'waiting' | 'removed' = 'unsaved';
  /** Whether it may have been sent before. */
  isRepeated = false;
  /** Whether its receiver has found an earlier sequence of it stale. */
  isRenumbered = false;
  /** Its neighbours among the unacknowledged messages to the same receiver. */
  previous: Outgoing | undefined = undefined;
  next: Outgoing | undefined = undefined;
  /** Where it is stored, unless that is the record. */
  position: readonly [attachment: string, index: number] | undefined = undefined;

  constructor(to: string, kind: string, payload: Uint8Array, context: MessageContext | undefined, stepCall?: StepCall) {
    this.to = to;
    this.kind = kind;
    this.payload = payload;
    this.context = context;
    this.stepCall = stepCall;
    this.size = messageSize(to, kind, payload, context) + (stepCall ? JSON.stringify(stepCall).length : 0);
  }
}

const UNNUMBERED: Sequence = [0, 0];

export function messageSize(
  name: string,
  kind: string,
  payload: Uint8Array,
  context: MessageContext | undefined,
): number {
  const contextSize = context === undefined ? 0 : JSON.stringify(context).length;
  return 16 + Buffer.byteLength(name) + kind.length + payload.length + contextSize;
}
