/**
 * The option `storage.restore`. A restore is the first start of a service, with other initial data. Its stores record
 * which backup they came from, so a later start with the same option opens them, and any other data is an error.
 */
import { dirname } from 'node:path';
import { type Disk, mustHaveOnly } from '@troupe/actors';
import type { ClientHost } from '../client-host.ts';
import { serviceError } from '../errors.ts';
import { mustBeName, type StorageOption } from '../groups/placement.ts';
import { mustBeInteger } from '../options.ts';
import { type BackupSubject, type Contents, type Header, readPage, verifyBackup } from './backup-format.ts';
import { MARGIN_MIN, RestoredCounters } from './restored-counters.ts';

/** The long form of `storage.restore`. */
export interface RestoreOptions {
  /** The file that `handle.backup` wrote. In a cluster, each process needs a copy. */
  readonly file: string;
  /**
   * Fencing tokens, epochs and transaction ids continue from the time of the restore, in microseconds. A larger margin
   * raises them further, which is necessary if the clock was ahead during an earlier restore.
   *
   * @default 1e12, which is also the minimum
   */
  readonly margin?: number;
  /**
   * The name that the service had when the backup was taken.
   *
   * @default the name of the new service
   */
  readonly from?: string;
}

/** Identifies a restore. All members of a group must restore the same one. */
export interface RestoreId {
  readonly file: string;
  /** The checksum of the backup, and the margin. */
  readonly id: string;
  /** @internal */
  readonly counters?: RestoredCounters;
}

const MARGIN = { min: MARGIN_MIN, max: 1e15 } as const;

/** The initial state of a group, which a service passes as `storage.restore` to the group that it runs on. */
export class RestorePlan implements RestoreId {
  readonly file: string;
  readonly id: string;
  /** @internal */
  readonly counters: RestoredCounters;
  /** Returns a snapshot of the group's members, or undefined if the group starts empty. */
  readonly load: () => Promise<Uint8Array | undefined>;

  constructor(
    { file, margin }: Required<RestoreOptions>,
    checksum: string,
    load: RestorePlan['load'],
    createdAt?: number,
  ) {
    this.file = file;
    this.id = `${checksum}+${margin}`;
    this.counters = new RestoredCounters({ directory: dirname(file), margin, createdAt });
    this.load = load;
  }

  /** The amount to add to counters. It is final when the stores are being created. */
  get margin(): number {
    return this.counters.margin;
  }
}

/** A verified backup that matches the service that is starting. */
export class OpenBackup implements RestoreId {
  readonly file: string;
  readonly id: string;
  /** @internal */
  readonly counters: RestoredCounters;
  readonly #disk: Disk;
  readonly #options: Required<RestoreOptions>;
  readonly #contents: Contents;

  /** @internal Use `openBackup`. */
  constructor(disk: Disk, options: Required<RestoreOptions>, contents: Contents) {
    this.#disk = disk;
    this.#options = options;
    this.#contents = contents;
    ({ file: this.file, id: this.id, counters: this.counters } = this.plan(async () => undefined));
  }

  /** The amount to add to counters. It is final when the stores are being created. */
  get margin(): number {
    return this.counters.margin;
  }

  /** @internal */
  get header(): Header {
    return this.#contents.header;
  }

  /** Whether the backup has a page of this part. */
  has(part: string): boolean {
    return this.#contents.parts.has(part);
  }

  /** Yields the pages of a part, as they were written. */
  async *pages(part: string): AsyncGenerator<Uint8Array, void> {
    for (const extent of this.#contents.parts.get(part) ?? []) yield await readPage(this.#disk, this.file, extent);
  }

  /** Returns the pages of a part as one array. */
  async read(part: string): Promise<Uint8Array> {
    const whole = new Uint8Array((this.#contents.parts.get(part) ?? []).reduce((sum, { length }) => sum + length, 0));
    let offset = 0;
    for await (const page of this.pages(part)) {
      whole.set(page, offset);
      offset += page.length;
    }
    return whole;
  }

  /** Returns the plan for a group whose snapshot is a part, or the result of a function. */
  plan(source: string | RestorePlan['load']): RestorePlan {
    const load = typeof source === 'string' ? () => this.read(source) : source;
    return new RestorePlan(this.#options, this.#contents.checksum, load, this.#contents.header.createdAt);
  }
}

/**
 * Validates `storage.restore`, and fills in its defaults.
 *
 * @param name the name of the service that is starting
 * @throws TROUPE_OPTION_INVALID
 */
export function restoreOptionsOf(storage: StorageOption, name: string): Required<RestoreOptions> | undefined {
  const given = storage === 'memory' ? undefined : storage.restore;
  if (given === undefined) return undefined;
  const options = typeof given === 'string' ? { file: given } : given;
  mustHaveOnly('storage.restore', options, ['file', 'margin', 'from']);
  const { file, margin = MARGIN.min, from = name } = options;
  mustBeName('storage.restore.file', file);
  mustBeName('storage.restore.from', from);
  mustBeInteger('storage.restore.margin', margin, MARGIN.min, MARGIN.max);
  return { file, margin, from };
}

/**
 * Verifies the file in `storage.restore`. Returns undefined without that option.
 *
 * @param expected without a `definition`, any is accepted
 * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_BACKUP_MISSING, TROUPE_BACKUP_MALFORMED, TROUPE_BACKUP_MISMATCH
 */
export async function openBackup(
  { host: { disk }, name }: { readonly host: Pick<ClientHost, 'disk'>; readonly name: string },
  storage: StorageOption,
  expected: Pick<BackupSubject, 'service'> & { readonly definition: string | undefined },
): Promise<OpenBackup | undefined> {
  const options = restoreOptionsOf(storage, name);
  if (options === undefined) return undefined;
  const contents = await verifyBackup(disk, options.file);
  mustMatchBackup(options, contents.header, expected);
  return new OpenBackup(disk, options, contents);
}

/** Verifies the backup of any service. @throws (rejects) TROUPE_BACKUP_MISSING, TROUPE_BACKUP_MALFORMED */
export async function openAnyBackup(disk: Disk, file: string, margin: number = MARGIN.min): Promise<OpenBackup> {
  const contents = await verifyBackup(disk, file);
  return new OpenBackup(disk, { file, margin, from: contents.header.name }, contents);
}

/**
 * Checks that a backup was taken from the service that is starting.
 *
 * @throws TROUPE_BACKUP_MISMATCH
 */
export function mustMatchBackup(
  { file, from }: Required<RestoreOptions>,
  got: BackupSubject & { readonly name: string },
  { service, definition = got.definition }: { readonly service: string; readonly definition: string | undefined },
): void {
  const problems = [
    got.service !== service && `it is a backup of a '${got.service}' service, not of a '${service}' service`,
    got.definition !== definition && `it was written by [${got.definition}], not by [${definition}]`,
    got.name !== from && `it is a backup of '${got.name}'. To rename the service, set storage.restore.from`,
  ];
  const problem = problems.find((each) => each !== false);
  if (problem !== undefined)
    throw serviceError('TROUPE_BACKUP_MISMATCH', `Cannot restore ${file}: ${problem}.`, { file });
}

/** Returns the storage for a service's group, with the group's part of the backup in place of the file. */
export function restoring(storage: StorageOption, plan: RestorePlan | undefined): StorageOption {
  return plan === undefined || storage === 'memory' ? storage : { ...storage, restore: plan };
}

/**
 * Creates a volume or table at `path`, unless it exists. It is filled under another name, so it is complete or absent.
 *
 * @throws (rejects) TROUPE_STORAGE_…, and the errors of `fill`
 */
export async function placeRestored(disk: Disk, path: string, fill: (path: string) => Promise<void>): Promise<void> {
  if (await disk.exists(path)) return;
  const staging = `${path}.restore.part`;
  await disk.remove(staging);
  await fill(staging);
  await disk.rename(staging, path);
  await disk.syncDirectory(dirname(path));
}

export function holdsOtherData({ file }: RestoreId, path: string): Error {
  const message = `Cannot restore ${file}: ${path} holds other data, and a restore never overwrites data. Use an empty directory.`;
  return serviceError('TROUPE_RESTORE_MISMATCH', message, { file, path });
}

export function unfinishedRestore(path: string): Error {
  const message = `${path} holds an unfinished restore. Start again with the same storage.restore, or remove the directory.`;
  return serviceError('TROUPE_RESTORE_MISMATCH', message, { path });
}
