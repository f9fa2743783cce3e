/** The entity that stores one LangGraph thread. Worker threads load this module, so it does not import LangGraph. */

import { type AnyEntityDefinition, defineEntity, type EntityItems, type RangeOptions } from '@troupe/entity';
import type { Manifest } from './document.ts';

/** The most chunks in one message, and the most concurrent reads. */
export const BATCH_CHUNKS = 32;

type Chunks = readonly (readonly [hash: string, bytes: Uint8Array])[];

interface CheckpointKeys {
  readonly key: string;
  readonly parent: string | undefined;
  /** The item that lists `key` among the checkpoints of all namespaces. */
  readonly index: string;
  /** The item that holds the key of the namespace's latest checkpoint. */
  readonly latest: string;
}

/** A task's writes are numbered after the others with their prefix. */
export type Destination = CheckpointKeys | { readonly prefix: string };

interface Commit {
  readonly to: Destination;
  readonly manifest: Manifest;
  readonly chunks: Chunks;
}

interface Removal {
  readonly keys: readonly string[];
  readonly revision?: number;
}

export interface ThreadProtocol {
  upload(chunks: Chunks): void;
  /** Stores a document if all of its chunks are stored. Returns the hashes of the missing ones. */
  commit(commit: Commit): string[];
  get(keys: readonly string[]): unknown[];
  range(options: RangeOptions): [string, unknown][];
  /** Returns a number that every commit increases. */
  revision(): number;
  /** Deletes items. With a revision, it does so only if there has been no commit since. Returns whether it has. */
  remove(removal: Removal): boolean;
  erase(): void;
}

export const chunkKey = (hash: string): string => `chunk/${hash}`;
/** A small item, so that checking for a chunk does not read it. */
export const markerKey = (hash: string): string => `has/${hash}`;

/**
 * The entity definition in which a `TroupeSaver` stores threads. To use the application's own store, list it in the
 * `entities` of `durable.start` or `entity.start`. Its handlers are not public.
 */
export const Checkpoints: AnyEntityDefinition = defineEntity(import.meta, 'troupe.langgraph', {
  // The version also covers the format of the items.
  version: 1,
  init: () => ({ serial: 0 }),
  readOnly: ['get', 'range', 'revision'],
  on: {
    upload: (_state, chunks: Chunks, { items }) => putChunks(items, chunks),
    async commit(state, { to, manifest, chunks }: Commit, { items }) {
      putChunks(items, chunks);
      const hashes = [...new Set(manifest.hashes)];
      const markers = await getAll(items, hashes.map(markerKey));
      const missing = hashes.filter((_, index) => markers[index] === undefined);
      if (missing.length > 0) return missing;
      if ('key' in to) await indexCheckpoint(items, to);
      state.serial++;
      items.put('key' in to ? to.key : to.prefix + `${state.serial}`.padStart(16, '0'), manifest);
      return [];
    },
    get: (_state, keys: readonly string[], { items }) => getAll(items, keys),
    range: (_state, options: RangeOptions, { items }) => items.range(options),
    revision: (state) => state.serial,
    remove(state, { keys, revision = state.serial }: Removal, { items }) {
      if (revision !== state.serial) return false;
      for (const key of keys) items.delete(key);
      return true;
    },
    erase: (_state, _none: undefined, ctx) => ctx.erase(),
  },
});

async function indexCheckpoint(items: EntityItems, { key, parent, index, latest }: CheckpointKeys): Promise<void> {
  const current = await items.get<string>(latest);
  items.put(index, key);
  // Ids are timestamps, so a child has a smaller id than its parent if its process's clock is behind.
  if (current === undefined || key > current || parent === current) items.put(latest, key);
}

function putChunks(items: EntityItems, chunks: Chunks): void {
  for (const [hash, bytes] of chunks) {
    items.put(chunkKey(hash), bytes);
    items.put(markerKey(hash), true);
  }
}

async function getAll(items: EntityItems, keys: readonly string[]): Promise<unknown[]> {
  const values: unknown[] = [];
  for (let at = 0; at < keys.length; at += BATCH_CHUNKS)
    values.push(...(await Promise.all(keys.slice(at, at + BATCH_CHUNKS).map((key) => items.get(key)))));
  return values;
}
