/** A member's records on disk: one volume with one `RecordLog`, and the identity of the service that owns it. */
import { type CoreStorage, optionInvalid } from '@troupe/actors';
import type { Core, NodeId } from '@troupe/protocol';
import type { LogStore, Volume } from '@troupe/storage';
import type { BackupPage } from '../backup/backup-format.ts';
import type { OpenBackup } from '../backup/restore.ts';
import { serviceError } from '../errors.ts';
import { haveSameMembers } from '../groups/founding.ts';
import type { StoreLocation } from '../volumes/location.ts';
import { RecordLog } from '../volumes/record-log.ts';
import { type StorageHost, stepByStep } from '../volumes/storage-host.ts';
import { volumeStorage } from '../volumes/volume-storage.ts';
import { Volumes } from '../volumes/volumes.ts';
import { Copier, copiers } from './member-copy.ts';
import { diskWrites, type Member, NO_RECORDS } from './member-core.ts';
import { decodeValue, valueEncoder } from './values.ts';

/** A store opens only for the identity that it was created with. */
export interface Identity {
  readonly service: string;
  readonly version: string;
  readonly members: readonly NodeId[];
}

/** @internal What a service's checks keep in a member's store, beside the core's log. */
export interface StoreChecks {
  /** May change the loaded durable state before the core gets it. The store keeps the original. */
  settle(durable: unknown, store: LogStore, replaysLog: boolean): Generator<void, void, void>;
  /** Returns the values that must accompany a copy of the log. */
  attachmentsOf(store: LogStore): Uint8Array[];
  /** Writes such a value to a store that is being restored or rebuilt. It may come from any of several members. */
  adopt(store: LogStore, attachment: Uint8Array): void;
  /** Called when a store has been filled from a backup. */
  onRestored?(store: LogStore): void;
}

const FORMAT = 1;
const LOG = 'service';
const foreign = 'TROUPE_SERVICE_FOREIGN_STORE';
const logOptions = () => ({ foreign, values: { encode: valueEncoder(), decode: decodeValue } }) as const;

export const volumes: Volumes = new Volumes({
  missing: 'TROUPE_SERVICE_STORE_MISSING',
  missingAdvice: 'A new service needs a directory without stores, and storage.create must not be false.',
  lostAdvice:
    'If the store is lost, start with storage.join, which needs a core with a rebuild function, or restore all members from one backup.',
  exists: foreign,
  foreign,
  closed: 'TROUPE_SERVICE_CLOSED',
  final: ['TROUPE_GROUP_MISMATCH'],
});

export function writeIdentity(volume: Volume, identity: Identity): void {
  const text = JSON.stringify({ format: FORMAT, ...identity });
  volume.open(LOG, { create: true }).write({ values: { identity: Buffer.from(text) } });
}

/** Copies a member's log from a backup into its new store. Its core then starts as after a restart. */
export async function restoreLog(
  volume: Volume,
  backup: OpenBackup,
  member: NodeId,
  checks?: StoreChecks,
): Promise<void> {
  const store = volume.open(LOG);
  for await (const entry of backup.pages(member)) {
    store.write({ append: { from: store.lastIndex + 1, entries: [entry] } });
    await volume.sync();
  }
  if (checks !== undefined) adoptingLog({} as Core<Member>, store, checks).load();
  checks?.onRestored?.(store);
  store.write({ values: { started: Uint8Array.of(1) } });
}

/** Returns a log whose loads pass on its attachments. */
function adoptingLog(core: Core<Member>, store: LogStore, checks: StoreChecks | undefined): RecordLog<Member> {
  const log = new RecordLog(core, store, logOptions());
  log.onAttachment = (attachment) => checks?.adopt(store, attachment);
  return log;
}

/** Replaces the durable state in a restored log with the result of `raise`. @throws TROUPE_OPTION_INVALID */
export function raiseRestored(volume: Volume, core: Core<Member>, raise: (durable: unknown) => unknown): void {
  const log = new RecordLog(core, volume.open(LOG), logOptions());
  const raised = raise(log.load());
  if (raised === undefined) throw optionInvalid('the result of raiseCounters', 'the new durable state', raised);
  log.replace(raised);
}

/** Reads the logs of other members through a new store, and leaves the result of `rebuild` in it. Returns that result. */
export async function rebuildLog(
  volume: Volume,
  core: Core<Member>,
  pages: AsyncIterable<BackupPage>,
  rebuild: (others: unknown[]) => unknown,
  checks?: StoreChecks,
): Promise<unknown> {
  const store = volume.open(LOG);
  const log = adoptingLog(core, store, checks);
  const others: unknown[] = [];
  let current: string | undefined;
  for await (const [member, entry] of pages) {
    if (member !== current) others.push(log.load());
    const from = store.lastIndex + 1;
    store.write({ ...(member !== current && { compact: from }), append: { from, entries: [entry] } });
    current = member;
    await volume.sync();
  }
  log.replace(rebuild([...others, log.load()].filter((durable) => durable !== undefined)));
  store.write({ values: { started: Uint8Array.of(1) } });
  return log.load();
}

export function memberStorage(
  core: Core<Member>,
  location: StoreLocation,
  identity: Identity,
  onDisk: Volumes,
  host: StorageHost,
  checks?: StoreChecks,
): CoreStorage<Member> {
  const copier = new Copier();
  copiers.set(location, copier);
  const writes = { begun: 0, finished: 0 };
  diskWrites.set(location, writes);
  let opened: Copier['store'];
  const storage = volumeStorage<Member>(onDisk, location, undefined, (volume) => {
    mustHaveIdentity(volume, location.path, identity);
    const store = volume.open(LOG);
    copier.store = opened = store;
    const log = new RecordLog(core, store, logOptions());
    log.beforeCompaction = () => copier.beforeCompaction(store);
    copier.attached = checks && (() => checks.attachmentsOf(store).flatMap((each) => log.attachmentEntries(each)));
    return {
      store,
      async load() {
        if (store.get('started') !== undefined) {
          const durable = await stepByStep(host, log.loadIncrementally());
          if (checks !== undefined) await stepByStep(host, checks.settle(durable, store, location.replaysLog === true));
          return durable === undefined ? NO_RECORDS : durable;
        }
        store.write({ values: { started: Uint8Array.of(1) } });
        await volume.sync();
        return undefined;
      },
      writeAll: (records) => void (records.length > 0 && log.append(records)),
    };
  });
  let reopening: Promise<void> | undefined;
  const reopen = (): void => {
    reopening ??= append([])
      .catch(() => {})
      .finally(() => (reopening = undefined));
  };
  const append = async (records: Parameters<typeof storage.append>[0]): Promise<void> => {
    const write = records.length > 0 ? ++writes.begun : writes.finished;
    while (records.length > 0 && (copier.paused ?? reopening) !== undefined) await (copier.paused ?? reopening);
    copier.reopen = undefined;
    try {
      await storage.append(records);
    } catch (error) {
      // After a lack of space, the log's records become durable with the next sync. Otherwise they may be lost.
      if (storage.isFull?.(error) === true && copier.store !== undefined) throw error;
      copier.store = undefined;
      copier.reopen = reopen;
      throw error;
    }
    copier.store = opened;
    writes.finished = write;
  };
  const close = (): ReturnType<NonNullable<typeof storage.close>> => {
    copier.expire();
    return storage.close?.();
  };
  return { ...storage, append, close };
}

function mustHaveIdentity(volume: Volume, path: string, expected: Identity): void {
  const bytes = volume.stores().includes(LOG) ? volume.open(LOG).get('identity') : undefined;
  if (bytes === undefined) {
    const message = `The store at ${path} was not created by defineService. Give ${expected.service} a directory of its own.`;
    throw serviceError(foreign, message, { path });
  }
  const { format, ...got } = JSON.parse(new TextDecoder().decode(bytes)) as Identity & { readonly format: number };
  const data = { path, expected, got };
  if (format !== FORMAT) {
    const message = `The store at ${path} has format ${format}, and this release reads format ${FORMAT}. Upgrade Troupe.`;
    throw serviceError(foreign, message, data);
  }
  if (got.service !== expected.service || got.version !== expected.version) {
    const message = `The store at ${path} belongs to ${got.service} version ${got.version}, not to ${expected.service} version ${expected.version}. Start it with that definition, or use another directory.`;
    throw serviceError(foreign, message, data);
  }
  // A quorum of other members might not intersect the quorums that wrote the records.
  if (haveSameMembers(got.members, expected.members)) return;
  const message = `The store at ${path} has the members ${got.members.join(', ')}, not ${expected.members.join(', ')}. Start it with its original members.`;
  throw serviceError('TROUPE_GROUP_MISMATCH', message, data);
}
