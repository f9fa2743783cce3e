/**
 * The stored form of a checkpoint, or of one task's writes: a line of JSON, the small values, and then the large ones.
 *
 * The bytes are cut into chunks that are stored by their hash. Each large value starts a chunk, so checkpoints share the
 * chunks of an unchanged value, and those at the start of a growing list. Channel versions are not used as keys, because
 * two forks of a thread give the same version to different values.
 */

import { hash } from 'node:crypto';

const CHUNK_BYTES = 2 ** 15;
/** A value of this size has chunks of its own. */
const LARGE_BYTES = 2 ** 11;

/** A value as LangGraph's serializer returns it. */
export type Serialized = readonly [type: string, bytes: Uint8Array];

export interface Document<Header> {
  readonly header: Header;
  readonly values: readonly Serialized[];
}

/** The document's values are the metadata, the checkpoint without its channel values, and one for each channel. */
export interface CheckpointHeader {
  readonly threadId: string;
  readonly namespace: string;
  readonly parentId: string | undefined;
  readonly channels: readonly string[];
}

/** The first chunk of a document, and the hashes of the others. */
export interface Manifest {
  readonly start: Uint8Array;
  readonly hashes: readonly string[];
}

export interface SplitDocument {
  readonly manifest: Manifest;
  readonly chunks: ReadonlyMap<string, Uint8Array>;
}

export const digest = (data: string | Uint8Array): string => hash('sha256', data, 'base64url');

export function splitDocument({ header, values }: Document<unknown>): SplitDocument {
  const line = `${JSON.stringify([header, values.map(([type, { length }]) => [type, length])])}\n`;
  const { small = [], large = [] } = Object.groupBy(
    values.map(([, bytes]) => bytes),
    ({ length }) => (length < LARGE_BYTES ? 'small' : 'large'),
  );
  const [start, ...others] = [Buffer.concat([Buffer.from(line), ...small]), ...large].flatMap(chunksOf);
  const chunks = others.map((chunk) => [digest(chunk), chunk] as const);
  return { manifest: { start: start as Uint8Array, hashes: chunks.map(([id]) => id) }, chunks: new Map(chunks) };
}

export function joinDocument<Header>(chunks: readonly Uint8Array[]): Document<Header> {
  const bytes = Buffer.concat(chunks);
  let offset = bytes.indexOf('\n') + 1;
  const [header, sizes] = JSON.parse(bytes.toString('utf8', 0, offset)) as [Header, [string, number][]];
  const values: Serialized[] = [];
  for (const isLarge of [false, true])
    for (const [index, [type, length]] of sizes.entries())
      if (length >= LARGE_BYTES === isLarge)
        values[index] = [type, new Uint8Array(bytes.subarray(offset, (offset += length)))];
  return { header, values };
}

/** Returns copies, because the serializer passes the application's own arrays through. */
const chunksOf = (bytes: Uint8Array): Uint8Array[] =>
  Array.from(
    { length: Math.ceil(bytes.length / CHUNK_BYTES) },
    (_, index) => new Uint8Array(bytes.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES)),
  );
