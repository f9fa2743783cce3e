/**
 * Logs, sessions and snapshots hold plain data, which is a tree without Dates, errors or Buffers. Any other value that a
 * message can carry is kept as an `EncodedValue`, which is plain data and holds the codec's bytes.
 *
 * The codec is in a higher layer, so `@troupe/replication` supplies it, and registers the two classes.
 */
import { assertDefined } from '@troupe/protocol';

/** The bytes of a value. They never change, so a copy of plain data may share the instance. */
export class EncodedValue {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** The form that a `KeyValueStore` of release 0.8 wrote. Members return it as it is, so only such a store can read it. */
export class EncodedValue1 {
  readonly bytes: Uint8Array;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
  }
}

/** What members need from the codec. */
export interface ValueCodec {
  /**
   * @param isCompared whether every replica must get the same bytes, in every release
   * @throws if a message could not carry the value
   */
  encode(value: unknown, isCompared: boolean): Uint8Array;
  /** @throws TROUPE_FRAME_MALFORMED */
  decode(bytes: Uint8Array): unknown;
  isSame(one: unknown, other: unknown): boolean;
}

let supplied: ValueCodec | undefined;

/** Supplies the codec for this thread. */
export function supplyValueCodec(codec: ValueCodec): void {
  supplied = codec;
}

/** Returns the codec. It is needed only under the message rule, or for an instance that its supplier has created. */
export const valueCodec = (): ValueCodec => assertDefined(supplied, 'the codec of stored values');

/** Returns a new copy of the value that an `EncodedValue` holds, or any other value as it is. @throws TROUPE_FRAME_MALFORMED */
export const decoded = (value: unknown): unknown =>
  value instanceof EncodedValue ? valueCodec().decode(value.bytes) : value;

/** Like `decoded`, for the form of release 0.8 too. */
export const decodedFromAny = (value: unknown): unknown =>
  value instanceof EncodedValue1 ? valueCodec().decode(value.bytes) : decoded(value);
