/** The configuration store: a key-value store replicated by Raft, with watches. */
import type { Context } from 'troupe';
import { attach, defineRaft, KeyValueStore, keyValue } from 'troupe/raft';
import { SETTINGS } from './machine.ts';

export const Config = defineRaft(import.meta, 'Config', keyValue(), SETTINGS);

/** The key of the largest payment that a gateway approves, in cents. */
export const PAYMENT_LIMIT = 'payments/limit';

/** Returns the value of a key. After that, it sends the actor a `kind` message with each new value. */
export async function watchConfig(ctx: Context, key: string, kind: string): Promise<unknown> {
  const store = new KeyValueStore(await attach(ctx, { machine: Config }));
  const { entries, revision } = await store.range({ prefix: key });
  const { signal } = ctx;
  const forward = async (): Promise<void> => {
    for await (const change of store.watch({ prefix: key, after: revision, signal }))
      if (change.kind === 'put' && change.key === key) ctx.self.tell[kind]?.(change.value);
  };
  // If the watch fails, so does the actor. Its supervisor restarts it, and it reads the key again.
  void forward();
  return entries.find((entry) => entry.key === key)?.value;
}
