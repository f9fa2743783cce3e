/** Decodes the pieces that a `RecordWriter` produced. Records are yielded in the order in which they were completed. */

import { Decoder, type ReferenceHook } from '@troupe/codec';
import { EncodedRecord, OUTLINE_VERSION } from './outline.ts';
import { isArrayBuffer, type Piece, type RecordPart } from './record-writer.ts';

/**
 * @param usesOutlines whether to yield the outline of a record that has one, with an `EncodedRecord` as its state
 * @throws TROUPE_FRAME_MALFORMED, TypeError
 */
export function* recordsOf(
  pieces: Iterable<Piece>,
  references: ReferenceHook,
  usesOutlines = false,
): Iterable<unknown> {
  const decoder = new Decoder({ references });
  const parts = new Map<number, Uint8Array[]>();
  for (const { bytes, ends } of pieces) {
    let at = 0;
    for (const end of ends) {
      const record = decoder.decode(bytes, at, end);
      at = end;
      if (!isPart(record)) yield record;
      else if (record.part !== undefined) {
        parts.getOrInsertComputed(record.of, () => []).push(new Uint8Array(record.part));
      } else {
        const { of, outline } = record;
        const own = parts.get(of) ?? [];
        parts.delete(of);
        if (usesOutlines && outline?.version === OUTLINE_VERSION && outline.refs instanceof Map) {
          yield { ...outline.record, state: new EncodedRecord(own, outline.refs) };
          continue;
        }
        const whole = joined(own);
        yield new Decoder({ references }).decode(whole, 0, whole.length);
      }
    }
  }
  if (parts.size > 0) throw new TypeError('a record without its last part');
}

function isPart(record: unknown): record is RecordPart {
  if (typeof record !== 'object' || record === null || !('part' in record)) return false;
  const { part } = record;
  if (part === undefined || isArrayBuffer(part)) return true;
  throw new TypeError('a record part that is not an ArrayBuffer');
}

export function joined(parts: readonly Uint8Array[]): Uint8Array {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
