/** Starts the parts of a service in one directory, and its decision log. */
import { join } from 'node:path';
import type { System } from '@troupe/actors';
import type { ErrorCode } from '@troupe/protocol';
import { attach, start } from '@troupe/raft/service';
import {
  type BackupSubject,
  type ClientOwner,
  checkStorage,
  type Lifetime,
  type OpenBackup,
  openBackup,
  type PlacementOptions,
  type PreparedDirectory,
  pickPlacement,
  placementOf,
  prepareDirectory,
  readText,
  restoring,
  type StorageOption,
  withInvitation,
  writeDurably,
} from '@troupe/service-kit';
import { markInUse } from '@troupe/service-kit/internal';
import type { TransactionId } from '../index.ts';
import { LOG } from './backup.ts';
import type { LogHandle } from './coordinator-client.ts';
import { DecisionLog } from './definitions.ts';
import { commitError } from './errors.ts';

/** Where a transaction service runs and stores its data. */
export interface DeploymentOptions extends PlacementOptions {
  /**
   * `'memory'`, or the directory for all logs. A new directory is initialized, unless `create` is false. In an initialized
   * one, a missing log is an error, except that `create: true` creates the logs of new participants.
   */
  readonly storage: StorageOption;
}

export interface Log {
  readonly log: LogHandle;
  readonly abandonedBelow: TransactionId;
}

/** The parts of a service besides its decision log: participants, or the groups of a store. */
export interface Parts {
  /** The number of groups, which the stored data depends on. */
  readonly groups?: number;
  /** The subdirectories of the parts in all processes. */
  readonly directories: readonly string[];
  /** Whether this process has a part, even if it runs no member of the log. */
  readonly hasLocalPart: boolean;
  /** The error code for a missing directory. */
  readonly missing: ErrorCode;
  readonly subject: BackupSubject;
  /** Returns the initial data of a part, from a backup. */
  restore(backup: OpenBackup, directory: string): Promise<Uint8Array>;
  /** Creates or opens the stores of the parts. `isAddable` allows `create: true` to add one to an initialized directory. */
  open(storageOf: (directory: string, isAddable: boolean) => StorageOption): Promise<void>;
}

const MANIFEST = 'transactions.json';
const VERSION = 1;

/** Opens the parts and starts the decision log, which stops when the lifetime closes. */
export async function deploy(
  system: System,
  lifetime: Lifetime,
  options: DeploymentOptions,
  parts: Parts,
): Promise<Log> {
  const { host, name } = lifetime;
  checkStorage(options.storage, true);
  const { isClustered, local } = placementOf(host, options);
  const storage = isClustered ? await withInvitation(host, logName(name), options.storage) : options.storage;
  const backup = await openBackup(lifetime, storage, parts.subject);
  const mayJoin = storage !== 'memory' && storage.join === true;
  const isStored = storage !== 'memory' && (local.size > 0 || parts.hasLocalPart || mayJoin);
  // A process that joins needs a directory, even if it may not found a group.
  const directory = isStored
    ? await openDirectory(lifetime, { ...storage, ...(mayJoin && { create: true }) }, parts, backup)
    : undefined;
  const storageOf = (part: string, isAddable: boolean): StorageOption => {
    if (storage === 'memory') return storage;
    const isNew = part === LOG ? directory?.isNew : directory?.mayCreateParts;
    const create = isAddable ? isNew === true || storage.create === true : isNew === true && storage.create !== false;
    const plan = isNew === true ? backup?.plan(part === LOG ? LOG : () => parts.restore(backup, part)) : undefined;
    return restoring({ directory: join(directory?.path ?? storage.directory, part), create, join: mayJoin }, plan);
  };
  await parts.open(storageOf);
  const group = { machine: DecisionLog, name: logName(name), storage: storageOf(LOG, false) };
  const log = lifetime.own(await start(system, { ...group, ...pickPlacement(options) }));
  await directory?.created();
  if (directory !== undefined) markInUse(lifetime, directory.path);
  // On threads, the coordinators of all earlier transactions have ended with the log that they used.
  const scanned =
    isClustered || (directory?.isNew !== false && backup === undefined) ? undefined : await log.read({ kind: 'scan' });
  return { log, abandonedBelow: scanned?.kind === 'scanned' ? scanned.next : 0 };
}

export async function attachLog(owner: ClientOwner, lifetime: Lifetime): Promise<Log> {
  const log = lifetime.ownAttached(await attach(owner, { machine: DecisionLog, name: logName(lifetime.name) }));
  return { log, abandonedBelow: 0 };
}

const logName = (name: string): string => `${name}.log`;

/** The manifest is written last, so the next start completes an interrupted initialization. */
async function openDirectory(
  { host, name }: Lifetime,
  storage: Exclude<StorageOption, 'memory'>,
  { groups, directories, missing }: Parts,
  restore: OpenBackup | undefined,
): Promise<PreparedDirectory & { readonly mayCreateParts: boolean }> {
  const foreign = 'TROUPE_COMMIT_FOREIGN_STORE';
  const isForeign = (entry: string): boolean => /^(group|participant)-/.test(entry) && !directories.includes(entry);
  const plan = {
    protocol: 'commit',
    group: name,
    storage,
    restore,
    lastPart: MANIFEST,
    isForeign,
    foreign,
    missing,
  } as const;
  const directory = await prepareDirectory(host, plan);
  const path = join(directory.path, MANIFEST);
  const expected = JSON.stringify({ version: VERSION, name, groups });
  if (directory.isNew) {
    const created = async (): Promise<void> => {
      await writeDurably(host.disk, path, expected);
      await directory.created();
    };
    // The log is created after all parts. If it exists, a missing part has been lost together with the manifest.
    const hasLog = (await host.disk.volumesIn(join(directory.path, LOG))).length > 0;
    return { path: directory.path, isNew: true, mayCreateParts: !hasLog, created };
  }
  const got = (await readText(host.disk, path)) ?? '';
  if (got === expected) return { ...directory, mayCreateParts: false };
  throw commitError(
    foreign,
    `Cannot use ${directory.path}: ${MANIFEST} holds ${JSON.stringify(got.slice(0, 200))}, but these options need ${expected}. Use the original options or another directory.`,
    { path, expected },
  );
}
