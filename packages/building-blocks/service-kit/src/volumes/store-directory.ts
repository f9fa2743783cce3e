/**
 * Decides whether a directory holds a service's store, or may get a new one. Stored data is never silently replaced by
 * an empty store.
 */

import { join } from 'node:path';
import { STORE_NOTICES } from '@troupe/actors/internal';
import { type ErrorCode, TroupeError } from '@troupe/protocol';
import { isStray } from '@troupe/storage/internal';
import { holdsOtherData, type RestoreId, unfinishedRestore } from '../backup/restore.ts';
import type { ClientHost } from '../client-host.ts';
import type { GroupName } from '../groups/member-actors.ts';
import { isInUse } from './directories-in-use.ts';
import { readText, removeDurably, writeDurably } from './durable-file.ts';

/** The argument of `prepareDirectory`. */
export interface DirectoryPlan extends GroupName {
  /** `create` defaults to true. */
  readonly storage: { readonly directory: string; readonly create?: boolean };
  /** The verified `storage.restore`, from which the caller fills a new store. */
  readonly restore?: RestoreId | undefined;
  /** The file or volume in the directory that is created last, so that its presence shows a complete store. */
  readonly lastPart: string;
  /** Whether another name in the directory forbids a new store. So do the stores of other services that are not running. */
  readonly isForeign?: (name: string) => boolean;
  /** The error code for a directory that holds other data. */
  readonly foreign: ErrorCode;
  /** Further advice for that error, as full sentences. */
  readonly foreignAdvice?: string;
  /** The error code for a missing store that may not be created. @default 'TROUPE_STORAGE_MISSING' */
  readonly missing?: ErrorCode;
}

/** A directory that holds a service's store, or is ready for one. */
export interface PreparedDirectory {
  /** The absolute path. */
  readonly path: string;
  /** Whether the caller must create the store. A killed start may have left parts of it, which the caller completes. */
  readonly isNew: boolean;
  /** Call it when the store is complete, and before it acknowledges a write. It does nothing for an existing store. */
  created(): Promise<void>;
}

/** Exists while a store is being created, so that the next start recognizes the other files as its own. */
const MARKER = '.troupe-creating';
const MARKER_VERSION = 1;
/** Identifies the restore that has created the store. It is written before anything else, and stays. */
export const RESTORED = '.troupe-restored';
/** The files that show that the directory itself is a store or a volume. */
const MANIFESTS: readonly string[] = ['store.json', 'transactions.json', 'data.mdb'];

/**
 * Checks the directory of a service that is not a single group. See `prepareGroup` for groups.
 *
 * @throws (rejects) the `foreign` and `missing` codes, TROUPE_STORAGE_FULL, TROUPE_STORAGE_FAILED
 */
export async function prepareDirectory(host: ClientHost, plan: DirectoryPlan): Promise<PreparedDirectory> {
  const { disk } = host;
  const { protocol, group, storage, lastPart, restore, isForeign = () => false } = plan;
  const path = disk.resolve(storage.directory);
  const marker = join(path, MARKER);
  const names = await disk.list(path);
  await checkRestore(disk, path, restore, names.includes(lastPart));
  if (names.includes(lastPart)) {
    if (names.includes(MARKER)) await removeDurably(disk, marker);
    return { path, isNew: false, created: async () => {} };
  }
  const begun = `${JSON.stringify({ version: MARKER_VERSION, protocol })}\n`;
  const isResumed = names.includes(MARKER) && (await readText(disk, marker)) === begun;
  // A service with a manifest keeps its volumes in subdirectories, so it can live beside those of a running service.
  const isNeighbour = (name: string): boolean =>
    MANIFESTS.includes(lastPart) && (isInUse(host, path) || isInUse(host, join(path, name)));
  const stores = (await storesIn(host, path)).filter((name) => !isNeighbour(name));
  const isOwn = (name: string): boolean => name.startsWith(MARKER) || name.startsWith(RESTORED) || isStray(name);
  const found = isResumed ? [] : names.filter((name) => stores.includes(name) || (!isOwn(name) && isForeign(name)));
  if (found.length > 0) {
    const message = `Cannot create the store of '${group}' in ${path}: it has no ${lastPart}, but holds other data (${found.slice(0, 5).join(', ')}). Check the path, and give each service an empty directory of its own.${plan.foreignAdvice === undefined ? '' : ` ${plan.foreignAdvice}`}`;
    throw new TroupeError(plan.foreign, message, { data: { path, found }, kind: 'invalid' });
  }
  if (storage.create === false && restore === undefined) throw mayNotCreate(group, path, plan.missing);
  await writeDurably(disk, marker, begun);
  return {
    path,
    isNew: true,
    async created() {
      await removeDurably(disk, marker);
      logCreated(host, plan, path);
    },
  };
}

/**
 * Checks that a directory belongs to this restore, or to none that is unfinished. It claims an empty one for the restore.
 *
 * @throws (rejects) TROUPE_RESTORE_MISMATCH, TROUPE_STORAGE_…
 */
export async function checkRestore(
  disk: ClientHost['disk'],
  path: string,
  restore: RestoreId | undefined,
  isComplete: boolean,
): Promise<void> {
  if (restore === undefined && isComplete) return;
  const file = join(path, RESTORED);
  const expected = restore && `${JSON.stringify({ version: MARKER_VERSION, restore: restore.id })}\n`;
  const found = await readText(disk, file);
  // An earlier start may have failed before it synced the claim, which must be durable before any data is.
  if (found === expected) return found === undefined || isComplete ? undefined : await disk.syncDirectory(path);
  if (restore === undefined || (found !== undefined && !isComplete)) throw unfinishedRestore(path);
  const names = (await disk.list(path)).filter((name) => !isStray(name) && name !== `${RESTORED}.part`);
  if (names.length > 0) throw holdsOtherData(restore, path);
  await writeDurably(disk, file, expected as string);
}

/** Lists the volumes in a directory, and its manifests unless a running service of this host uses the directory. */
export async function storesIn(host: Pick<ClientHost, 'disk'>, directory: string): Promise<string[]> {
  const { disk } = host;
  const manifests = isInUse(host, directory)
    ? []
    : (await disk.list(directory)).filter((name) => MANIFESTS.includes(name));
  return [...(await disk.volumesIn(directory)), ...manifests];
}

export function mayNotCreate(name: string, path: string, code: ErrorCode = 'TROUPE_STORAGE_MISSING'): Error {
  const message = `There is no store of '${name}' in ${path}, and storage.create is false. Check the path and the mount. To create a new store, start once with create: true.`;
  return new TroupeError(code, message, { data: { path } });
}

export function logCreated(
  { log }: Pick<ClientHost, 'log'>,
  { protocol, group, restore }: GroupName & Pick<DirectoryPlan, 'restore'>,
  path: string,
): void {
  if (restore === undefined) log.info({ service: protocol, name: group, path }, STORE_NOTICES.created);
  else log.info({ service: protocol, name: group, path, backup: restore.file }, STORE_NOTICES.restored);
}
