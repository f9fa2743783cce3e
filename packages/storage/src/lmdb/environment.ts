/**
 * An environment of LMDB: how it is opened, what a commit of it means, and every way into its addon.
 *
 * Without overlapping sync, LMDB commits as its author wrote it: it writes the changed pages, calls fdatasync, and then
 * writes the meta page through a descriptor opened with O_DSYNC. lmdb-js reports the commit after that, from its write
 * thread: so a reported commit is durable. (Its default is to make commits visible first and sync them later; a flush
 * that fails then is reported to nobody.)
 */

import { randomUUID } from 'node:crypto';
import { existsSync, linkSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import type { Key, RootDatabase } from 'lmdb';
import type { Operations } from './log-state.ts';
import { guarded, guardedToItsEnd, type ThreadGuard, threadGuard } from './thread-guard.ts';

type Database = RootDatabase<Buffer, Buffer & Key>;
type Method = (...args: unknown[]) => unknown;

/** What its types leave out. */
interface Hidden {
  /** The addon's own object. */
  readonly env: Record<string, Method>;
  backup(path: string): Promise<void>;
  readerList(): string;
  /** What `close` waits for. */
  _endWrites: Method | undefined;
}

/** The addon itself, which its types leave out, too. */
interface Addon {
  readonly nativeAddon: { readonly Txn: new (env: Hidden['env'], flags: number) => { abort(): void } };
}

const READ_ONLY = 0x20000;
/** What the write thread says while all is well. Anything else is the number of an error. */
const PROGRESS: ReadonlySet<unknown> = new Set([0, 1, 2]);
/** What fcntl says of a lock that another process has. */
const TAKEN: ReadonlySet<unknown> = new Set([constants.errno.EAGAIN, constants.errno.EACCES]);

/** Room for LMDB's mutexes and for some 250 readers. */
const LOCK_BYTES = 16 * 1024;

export class Environment {
  private readonly database: Database;
  private readonly guard: ThreadGuard;
  private readonly addon: Addon['nativeAddon'];
  /** The commit that lmdb-js has said nothing of yet. */
  private committing: PromiseWithResolvers<boolean> | undefined;

  static async open(path: string): Promise<Environment> {
    if (!existsSync(lockFile(path))) makeLockFile(path);
    const guard = threadGuard();
    const lmdb = await guardedToItsEnd(guard, () => import('lmdb'));
    const { open, nativeAddon } = lmdb as typeof lmdb & Addon;
    const options = {
      path,
      noSubdir: false,
      encoding: 'binary',
      keyEncoding: 'binary',
      compression: false,
      overlappingSync: false,
      // lmdb-js makes a batch of each turn of the event loop, and drops its promise: the disk is full, and an unhandled
      // rejection ends the process. A flush is one batch anyway.
      eventTurnBatching: false,
      cache: false,
      maxDbs: 1,
    } as const;
    return new Environment(
      guarded(guard, () => open<Buffer, Buffer & Key>(options)),
      guard,
      nativeAddon,
    );
  }

  private constructor(database: Database, guard: ThreadGuard, addon: Addon['nativeAddon']) {
    this.database = database;
    this.guard = guard;
    this.addon = addon;
    this.guardTasks();
    this.watchWriting();
  }

  get(key: Buffer): Buffer | undefined {
    return guarded(this.guard, () => this.database.getBinary(key as never));
  }

  /** Commits what `write` puts and removes, where the version of a record is this one. Resolves, durable, to whether it is. One at a time. */
  commitIf(key: Buffer, version: number, write: (out: Operations) => void): Promise<boolean> {
    const { database } = this;
    // Each operation fails with its transaction, which says so itself.
    const ignore = () => {};
    const out: Operations = {
      put: (each, record) => void database.put(each as never, record).catch(ignore),
      remove: (each) => void database.remove(each as never).catch(ignore),
    };
    const told = guarded(this.guard, () => database.ifVersion(key as never, version, () => write(out)));
    const commit = (this.committing = Promise.withResolvers());
    told.finally(() => (this.committing = undefined)).then(commit.resolve, commit.reject);
    return commit.promise;
  }

  /** Works under LMDB's lock of writers, which holds across threads and processes. Durable when it returns. */
  transact(work: (put: Operations['put']) => void): void {
    const { database } = this;
    const put = (key: Buffer, record: Buffer) => void database.putSync(key as never, record);
    guarded(this.guard, () => database.transactionSync(() => work(put)));
  }

  /**
   * Takes the lock of the operating system that LMDB has for each id of a process: the first reader does. False where another
   * process of this id has it: in containers, where each has ids of its own, most are number 1. Before any other read: lmdb-js
   * would try again for 10 s, and have the thread wait.
   */
  lockProcessId(): boolean {
    const { env } = this.hidden;
    try {
      guarded(this.guard, () => new this.addon.Txn(env, READ_ONLY).abort());
      return true;
    } catch (error) {
      if (!TAKEN.has((error as { code?: unknown }).code)) throw error;
      return false;
    }
  }

  /** Takes a slot in LMDB's table of readers, which other processes see for as long as this one lives. */
  takeReaderSlot(): void {
    guarded(this.guard, () => this.database.useReadTransaction().done());
  }

  /** What is committed now keeps its pages while the work runs. Its slot in the table of readers goes at the end. */
  async pinned<T>(work: () => Promise<T>): Promise<T> {
    const transaction = guarded(this.guard, () => this.database.useReadTransaction());
    try {
      return await work();
    } finally {
      guarded(this.guard, () => transaction.done());
    }
  }

  /** Ids of the processes that have the environment open. */
  readingProcesses(): number[] {
    const table = guarded(this.guard, () => this.hidden.readerList());
    return [...table.matchAll(/^\s*(\d+)\s+[\da-f]+\s+\S+\s*$/gm)].map(([, process]) => Number(process));
  }

  backup(path: string): Promise<void> {
    return guardedToItsEnd(this.guard, () => this.hidden.backup(path));
  }

  close(): Promise<void> {
    return guarded(this.guard, () => this.database.close());
  }

  private get hidden(): Hidden {
    return this.database as unknown as Hidden;
  }

  /** lmdb-js enters its addon by itself, too: it starts writing, and closes, in tasks of its own. */
  private guardTasks(): void {
    const { guard } = this;
    const { env } = this.hidden;
    for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(env))) {
      const method = env[name] as Method;
      const value: Method = (...args) => guarded(guard, () => method.apply(env, args));
      if (name !== 'constructor') Object.defineProperty(env, name, { value, writable: true, configurable: true });
    }
  }

  /**
   * Where LMDB can't even begin a transaction, lmdb-js logs that and never settles the commit. `close` would wait for that commit,
   * and then hold up the thread for good: the write thread has kept a mutex of the addon, which `resumeWriting` lets go of.
   */
  private watchWriting(): void {
    const { hidden } = this;
    const start = hidden.env['startWriting'] as Method;
    const giveUp = (commit: Environment['committing'], status: unknown): void => {
      if (commit === undefined || commit !== this.committing) return;
      hidden._endWrites = undefined;
      hidden.env['resumeWriting']?.();
      commit.reject(new Error(`LMDB could not begin a transaction (error ${status})`));
    };
    hidden.env['startWriting'] = (address, tell) =>
      start(address, (status: unknown) => {
        // Any other failure it has told by then.
        if (!PROGRESS.has(status)) setImmediate(giveUp, this.committing, status);
        return (tell as Method)(status);
      });
  }
}

export function lockFile(path: string): string {
  return join(path, 'lock.mdb');
}

/**
 * LMDB would make this file of a hole, map it, and write into the map: on a full disk the process ends with SIGBUS. It
 * appears with all its bytes, since another thread may open it at once; and they are durable, or a loss of power leaves a hole.
 */
function makeLockFile(path: string): void {
  const part = join(path, `.${randomUUID()}.part`);
  try {
    writeFileSync(part, Buffer.alloc(LOCK_BYTES), { flush: true });
    linkSync(part, lockFile(path));
  } catch (error) {
    if ((error as { code?: string }).code !== 'EEXIST') throw error;
  } finally {
    rmSync(part, { force: true });
  }
}
