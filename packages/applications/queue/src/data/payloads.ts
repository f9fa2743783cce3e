/** Payloads and trace contexts that are items of their own. The lanes of a topic share them. */

import type { EntityContext } from '@troupe/entity';
import { threshold } from '@troupe/protocol/internal';
import { type Entry, KEYS } from './format.ts';

/** The most bytes of payloads in one reply, unless the first is larger. */
const REPLY_BYTES = threshold('queue.payloads.replyBytes', 2 ** 19, [1, 64, 1_024]);

/** Returns the entries that fit in a reply, from the first, with their payloads. */
export async function withPayloads<E extends Entry>(entries: readonly E[], { items }: EntityContext): Promise<E[]> {
  let bytes = 0;
  const fitting = entries.filter(({ size }, index) => (bytes += size) <= REPLY_BYTES.value || index === 0);
  if (fitting.every(({ payload }) => payload !== undefined)) return fitting;
  const load = async (entry: E): Promise<E> => {
    const [payload, context] = await Promise.all([
      entry.payload ?? items.get(KEYS.payload(entry.id)),
      entry.context === true ? items.get(KEYS.context(entry.id)) : entry.context,
    ]);
    return { ...entry, payload, context };
  };
  return await Promise.all(fitting.map(load));
}

export async function dropPayload({ id, payload, context }: Entry, { items }: EntityContext): Promise<void> {
  if (payload !== undefined) return;
  const count = (await items.get<number>(KEYS.references(id))) as number;
  if (count > 1) return items.put(KEYS.references(id), count - 1);
  items.delete(KEYS.references(id));
  items.delete(KEYS.payload(id));
  if (context === true) items.delete(KEYS.context(id));
}
