import type { EntityStore } from './entity-store.ts';

/** Like `store.keys`, for the keys that start with a prefix. An empty page is the last. */
export async function keysWithPrefix(
  store: Pick<EntityStore, 'keys' | 'load'>,
  type: string,
  prefix: string,
  after: string | undefined,
  limit: number,
): Promise<readonly string[]> {
  if (prefix === '') return await store.keys(type, after, limit);
  const isFirst = after === undefined || after < prefix;
  // A store's lower bound is exclusive, so the prefix itself needs a read of its own.
  const [[exact], later] = await Promise.all([
    isFirst ? store.load([{ type, key: prefix }]) : [],
    store.keys(type, isFirst ? prefix : after, limit),
  ]);
  return [...(exact === undefined ? [] : [prefix]), ...later.filter((key) => key.startsWith(prefix))].slice(0, limit);
}
