/**
 * Detects a source store that was used after it had been restored, as after a rehearsal or a rollback. The same
 * `storage.restore` would otherwise open the earlier copy, which lacks the later changes.
 */

import { hash } from 'node:crypto';
import { isTroupeError } from '@troupe/protocol';
import { type ClientHost, createError } from '@troupe/service-kit';
import type { EntityStore } from '../entity-store.ts';
import { decodeIdentity, IDENTITY } from '../identity.ts';
import { readSource, type StoreSource } from './open-reader.ts';
import { STAGED } from './rows.ts';
import type { StoreReader } from './store-reader.ts';

/** Another process that is starting may hold the lock of a source briefly. In milliseconds. */
const LOCKED = { wait: 5_000, poll: 100 } as const;

/** A service claims a shard before it saves anything. Only staged messages need no claim. */
export async function stampOf(reader: StoreReader): Promise<string> {
  const identity = await reader.record(IDENTITY);
  let stamp = hash('sha256', `${identity && decodeIdentity(identity).id} ${await reader.epochs()}`, 'base64url');
  for await (const [key] of reader.records(STAGED)) stamp = hash('sha256', `${stamp} ${key}`, 'base64url');
  return stamp;
}

/** A source that no longer exists is accepted. @throws (rejects) TROUPE_RESTORE_MISMATCH, and the errors of the store */
export async function mustHaveCurrentSources(
  host: ClientHost,
  store: Pick<EntityStore, 'load'>,
  sources: readonly { readonly file: string; readonly store?: StoreSource }[],
): Promise<void> {
  for (const { file, store: source } of sources) {
    if (source === undefined) continue;
    const [identity] = await store.load([IDENTITY]);
    if (await isCurrent(host, file, source, (identity && decodeIdentity(identity).sources) ?? [])) continue;
    const message = `This store was restored from ${file}, which has been used since then. To move its current data, restore it into an empty directory or another table. To continue without those changes, remove storage.restore.`;
    throw createError('TROUPE_RESTORE_MISMATCH', message, { file });
  }
}

async function isCurrent(
  host: ClientHost,
  file: string,
  source: StoreSource,
  stamps: readonly string[],
): Promise<boolean> {
  for (const end = host.now() + LOCKED.wait; host.now() < end; await host.sleep(LOCKED.poll))
    try {
      await using reader = await readSource(host, source, 'on-use');
      return stamps.includes(await stampOf(reader));
    } catch (err) {
      if (isTroupeError(err, 'TROUPE_STORAGE_LOCKED')) continue;
      if (!isTroupeError(err, 'TROUPE_STORAGE_MISSING'))
        host.log.warn({ source: file, err }, 'cannot check the source of an earlier restore: remove storage.restore');
      return true;
    }
  return false;
}
