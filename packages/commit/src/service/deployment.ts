/** Starts the parts of a service in one directory, and its decision log. */
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { System } from '@troupe/actors';
import { TroupeError } from '@troupe/protocol';
import { attach, start } from '@troupe/raft/service';
import {
  type ClientOwner,
  checkStorage,
  clientHost,
  mustBeName,
  type PlacementOptions,
  pickPlacement,
  placementOf,
  type StorageOption,
} from '@troupe/service-kit';
import { syncDirectory } from '@troupe/storage';
import type { TransactionId } from '../index.ts';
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

const MANIFEST = 'transactions.json';
const VERSION = 1;

/**
 * Calls `startParts` and starts the decision log. `layout` holds the settings that the stored data depends on.
 *
 * @param owned receives the log's handle
 */
export async function deploy(
  system: System,
  options: DeploymentOptions,
  layout: { readonly name: string; readonly groups?: number },
  owned: AsyncDisposableStack,
  startParts: (storageOf: (part: string, isAddable: boolean) => StorageOption) => Promise<void>,
): Promise<Log> {
  const { storage } = options;
  mustBeName('name', layout.name);
  checkStorage(storage);
  const { isClustered } = placementOf(clientHost(system), options);
  const root = storage === 'memory' ? undefined : resolve(storage.directory);
  const manifest = JSON.stringify({ version: VERSION, ...layout });
  const isNew = root !== undefined && !(await hasManifest(root, manifest));
  const storageOf = (part: string, isAddable: boolean): StorageOption => {
    if (storage === 'memory') return storage;
    const create = isNew ? storage.create !== false : isAddable && storage.create === true;
    return { directory: join(root as string, part), create };
  };
  await startParts(storageOf);
  const cluster = logName(layout.name);
  const log = owned.use(
    await start(system, { machine: DecisionLog, cluster, ...pickPlacement(options), storage: storageOf('log', false) }),
  );
  if (isNew) await writeManifest(root, manifest);
  // On threads, the coordinators of all earlier transactions have ended with the log that they used.
  const scanned = isClustered || root === undefined || isNew ? undefined : await log.read({ kind: 'scan' });
  return { log, abandonedBelow: scanned?.kind === 'scanned' ? scanned.next : 0 };
}

export async function attachLog(owner: ClientOwner, name: string, owned: AsyncDisposableStack): Promise<Log> {
  mustBeName('name', name);
  return { log: owned.use(await attach(owner, { machine: DecisionLog, cluster: logName(name) })), abandonedBelow: 0 };
}

const logName = (name: string): string => `${name}.log`;

async function hasManifest(directory: string, expected: string): Promise<boolean> {
  const path = join(directory, MANIFEST);
  const got = await readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw storageFailed(path, error);
  });
  if (got === undefined || got === expected) return got !== undefined;
  throw commitError(
    'TROUPE_COMMIT_FOREIGN_STORE',
    `Cannot use ${directory}: ${MANIFEST} holds ${JSON.stringify(got.slice(0, 200))}, but these options need ${expected}. Use the original options or another directory.`,
    { path, expected },
  );
}

/** The manifest is written last, so the next start completes an interrupted initialization. */
async function writeManifest(directory: string, text: string): Promise<void> {
  const path = join(directory, MANIFEST);
  try {
    await mkdir(directory, { recursive: true });
    await writeFile(`${path}.part`, text, { flush: true });
    await rename(`${path}.part`, path);
    await syncDirectory(directory);
  } catch (error) {
    throw storageFailed(path, error as Error);
  }
}

function storageFailed(path: string, cause: Error): Error {
  const message = `Cannot access ${path}: ${cause.message}. Check the path and the disk.`;
  return new TroupeError('TROUPE_STORAGE_FAILED', message, { data: { path }, cause });
}
