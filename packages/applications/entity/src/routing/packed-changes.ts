/**
 * The form in which a worker sends a batch of changes to the main thread, which decodes the batches of all nodes.
 * Small records are views of shared buffers, so a list of changes would take the codec's slow path for object graphs.
 */

import { threshold } from '@troupe/protocol/internal';
import type { EntityChange } from '../store/entity-store.ts';

/** A larger record is not worth another copy. */
const RECORD_BYTES_MAX = threshold('entity.packed-changes.recordBytesMax', 1_024, [32, 128]);
/** The numbers of one change: its shard, epoch and `dueAt` (NaN for none), and the length of its record. */
const NUMBERS = 4;

export interface PackedChanges {
  /** The type of each packed change, or the whole change if it is not packed. */
  readonly entries: readonly (string | EntityChange)[];
  readonly keys: readonly string[];
  readonly numbers: Float64Array;
  readonly records: Uint8Array;
}

const isPlain = (change: EntityChange): change is EntityChange & { readonly record: Uint8Array } =>
  change.record !== undefined &&
  change.record.length <= RECORD_BYTES_MAX.value &&
  (change.items ?? change.clearItems ?? change.expected ?? change.taken) === undefined;

export function packChanges(changes: readonly EntityChange[]): PackedChanges {
  const plain = changes.filter(isPlain);
  const numbers = new Float64Array(NUMBERS * plain.length);
  const records = new Uint8Array(plain.reduce((sum, { record }) => sum + record.length, 0));
  let [at, offset] = [0, 0];
  for (const { shard, epoch, dueAt, record } of plain) {
    numbers[at++] = shard;
    numbers[at++] = epoch;
    numbers[at++] = dueAt ?? Number.NaN;
    numbers[at++] = record.length;
    records.set(record, offset);
    offset += record.length;
  }
  const entries = changes.map((change) => (isPlain(change) ? change.type : change));
  return { entries, keys: plain.map(({ key }) => key), numbers, records };
}

export function unpackChanges({ entries, keys, numbers, records }: PackedChanges): EntityChange[] {
  const { buffer } = records;
  let [index, offset] = [0, records.byteOffset];
  return entries.map((type) => {
    if (typeof type !== 'string') return type;
    const at = NUMBERS * index;
    const dueAt = Number.isNaN(numbers[at + 2]) ? undefined : numbers[at + 2];
    const record = new Uint8Array(buffer, offset, numbers[at + 3]);
    offset += record.length;
    return { type, key: keys[index++]!, shard: numbers[at]!, epoch: numbers[at + 1]!, record, dueAt };
  });
}
