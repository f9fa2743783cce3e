/** Deletes a thread's old checkpoints, and then the chunks that nothing uses. The next call finishes an interrupted one. */

import type { RangeOptions } from '@troupe/entity';
import { chunkKey, markerKey } from './checkpoints.ts';
import type { CheckpointHeader, Document, Manifest } from './document.ts';
import { checkpointPrefix, PREFIXES, type Thread, writesPrefix } from './thread.ts';

/** The keys that one call deletes. It is even, so that a chunk and its marker go together. */
const BATCH_KEYS = 512;
/** While another process keeps writing to the thread, its unused chunks are left for the next call. */
const SWEEPS_MAX = 5;

/** What a checkpoint reads from its ancestors: the channels that it has only as deltas, and its parent's writes. */
export type NeedsOf = (
  document: Document<CheckpointHeader>,
) => Promise<{ deltas: readonly string[]; needsParent: boolean }>;

export async function prune(thread: Thread, keep: number, needsOf: NeedsOf): Promise<void> {
  const listed = await list(thread, { prefix: PREFIXES.index, reverse: true }, (entry) => entry as [string, string]);
  const current = new Set(await list(thread, { prefix: PREFIXES.latest }, ([, key]) => key));
  const byNamespace = Map.groupBy(listed, ([index]) => index.slice(index.lastIndexOf('\0')));
  const writeKeys = await list(thread, { prefix: PREFIXES.writes }, ([key]) => key);
  const writes = Map.groupBy(writeKeys, (key) => key.slice(0, key.lastIndexOf('/') + 1));
  for (const checkpoints of byNamespace.values()) {
    if (checkpoints.length <= keep) continue;
    const roots = checkpoints.flatMap(([, key], at) => (at < keep || current.has(key) ? [key] : []));
    const { kept, namespace } = await withAncestors(thread, roots, needsOf);
    if (namespace === undefined) continue;
    const { length } = checkpointPrefix(namespace);
    // The index entry goes last, so that the next call finds whatever is left.
    const keys = checkpoints
      .filter(([, key]) => !kept.has(key))
      .reverse()
      .flatMap(([index, key]) => [key, ...(writes.get(writesPrefix(namespace, key.slice(length))) ?? []), index]);
    await remove(thread, keys);
  }
  for (let sweeps = 0; sweeps < SWEEPS_MAX; sweeps++) if (await sweepChunks(thread)) return;
}

async function withAncestors(
  thread: Thread,
  roots: readonly string[],
  needsOf: NeedsOf,
): Promise<{ readonly kept: ReadonlySet<string>; readonly namespace: string | undefined }> {
  const kept = new Set(roots);
  let namespace: string | undefined;
  for (const root of roots) {
    let document = await thread.load<CheckpointHeader>(root);
    if (document === undefined) continue;
    namespace = document.header.namespace;
    let { deltas, needsParent } = await needsOf(document);
    const visited = new Set<string>();
    while (document?.header.parentId !== undefined) {
      const { channels, parentId }: CheckpointHeader = document.header;
      const key: string = checkpointPrefix(namespace) + parentId;
      deltas = deltas.filter((channel) => !channels.includes(channel));
      if ((deltas.length === 0 && !needsParent) || visited.has(key)) break;
      needsParent = false;
      visited.add(key);
      kept.add(key);
      document = await thread.load<CheckpointHeader>(key);
    }
  }
  return { kept, namespace };
}

/** Returns false if a commit, which may use any chunk, has interrupted it. */
async function sweepChunks(thread: Thread): Promise<boolean> {
  const revision = await thread.ask((ask) => ask.revision());
  const used = new Set<string>();
  for (const prefix of [PREFIXES.checkpoint, PREFIXES.writes])
    for await (const [, manifest] of thread.entries({ prefix }))
      for (const hash of (manifest as Manifest).hashes) used.add(hash);
  const prefix = markerKey('');
  const stored = await list(thread, { prefix }, ([key]) => key.slice(prefix.length));
  const keys = stored.flatMap((hash) => (used.has(hash) ? [] : [markerKey(hash), chunkKey(hash)]));
  return await remove(thread, keys, { revision });
}

async function list<T>(thread: Thread, range: RangeOptions, pick: (entry: [string, unknown]) => T): Promise<T[]> {
  const picked: T[] = [];
  for await (const entry of thread.entries(range)) picked.push(pick(entry));
  return picked;
}

async function remove(
  thread: Thread,
  keys: readonly string[],
  condition: { revision?: number } = {},
): Promise<boolean> {
  for (let at = 0; at < keys.length; at += BATCH_KEYS)
    if (!(await thread.ask((ask) => ask.remove({ keys: keys.slice(at, at + BATCH_KEYS), ...condition })))) return false;
  return true;
}
