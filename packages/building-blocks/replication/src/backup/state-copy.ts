/** The handle's side of a backup: it reads a copy of the state from a member, and starts again if the member loses it. */
import { type Ticks, TroupeError } from '@troupe/protocol';
import {
  type BackupPage,
  type BackupRun,
  type BackupSource,
  type BackupSubject,
  encodeBackup,
  type RequestOptions,
} from '@troupe/service-kit';
import { RESTART } from '@troupe/service-kit/internal';
import type { MemberAnswer } from '../member-machine.ts';
import type { CopyAnswer, CopyQuery } from './state-copies.ts';

/** Sends a query to the member that serves a copy. `copy-begin` and `copy-seal` must be linearizable. */
export type AskMember = (query: CopyQuery, options: RequestOptions) => Promise<MemberAnswer<unknown>>;

/** Chooses the member for an attempt at a copy. Attempts count from 0. */
export type CopySource = (attempt: number) => AskMember | Promise<AskMember>;

/** The part of a backup that holds the state of a service's only group. */
export const STATE = 'state';

type Part = 'state' | 'tail';

const ATTEMPTS = 4;

class CopyLost extends Error {}

/** A copy that one member holds. Disposing of it lets the member drop it. */
export class StateCopy implements Disposable {
  /** The log position of the copy. */
  index = 0;
  time = 0 as Ticks;
  readonly #run: BackupRun;
  readonly #ask: AskMember;
  readonly #id: string;

  constructor(run: BackupRun, ask: AskMember) {
    const { host } = run.lifetime;
    this.#run = run;
    this.#ask = ask;
    this.#id = `${host.randomId()}/${host.now()}`;
  }

  /** Fixes the state to copy. With `hasTail`, the member also records the commands that follow, until `seal`. */
  async begin(hasTail = false): Promise<void> {
    ({ index: this.index, time: this.time } = await this.#send(
      { kind: 'copy-begin', id: this.#id, hasTail },
      'copy-position',
    ));
  }

  /** Ends the tail, after every command that completed before this call. */
  async seal(): Promise<void> {
    await this.#send({ kind: 'copy-seal', id: this.#id, index: this.index }, 'copy-position');
  }

  /** Returns the pages of the state or of the tail. */
  async read(part: Part = 'state'): Promise<Uint8Array[]> {
    const pages: Uint8Array[] = [];
    for await (const page of this.pages(part)) pages.push(page);
    return pages;
  }

  /** Yields the pages of the state or of the tail. Each is read when it is needed, and a part may be read again. */
  async *pages(part: Part = 'state', countsAsProgress = true): AsyncGenerator<Uint8Array, void> {
    for (let offset = 0; ;) {
      const query = { kind: 'copy-page', id: this.#id, index: this.index, part, offset } as const;
      const { data, isLast } = await this.#send(query, 'copy-page');
      offset += data.length;
      this.#run.copied(countsAsProgress ? data.length : 0);
      if (data.length > 0) yield data;
      if (isLast) return;
    }
  }

  /** Returns the size of the state, once the member has serialized it. */
  async size(): Promise<number> {
    const query = {
      kind: 'copy-page',
      id: this.#id,
      index: this.index,
      part: 'state',
      offset: 0,
      wantsSize: true,
    } as const;
    for (; ; this.#run.copied(0)) {
      const { size } = await this.#send(query, 'copy-page');
      if (size !== undefined) return size;
    }
  }

  [Symbol.dispose](): void {
    this.#ask({ kind: 'copy-end', id: this.#id }, {}).catch(() => {});
  }

  async #send<Kind extends CopyAnswer['kind']>(
    query: CopyQuery,
    kind: Kind,
  ): Promise<Extract<CopyAnswer, { kind: Kind }>> {
    const answer = await this.#ask(query, this.#run.limits());
    if (answer.kind === kind) return answer as never;
    if (answer.kind === 'copy-lost') throw new CopyLost();
    const { name } = this.#run.lifetime;
    const why = answer.kind === 'failed' ? answer.message : `it answered with '${answer.kind}'`;
    const message = `A member of '${name}' could not copy its state: ${why}. Check the machine's snapshot method, and that all members run this release.`;
    throw new TroupeError('TROUPE_BACKUP_FAILED', message, { data: { name } });
  }
}

/**
 * Runs `work`, and runs it again if a member loses one of its copies.
 *
 * @throws (rejects) TROUPE_SERVICE_UNAVAILABLE after four attempts, and the errors of `work`
 */
export async function withCopies<T>(run: BackupRun, work: (attempt: number) => Promise<T>): Promise<T> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    try {
      return await work(attempt);
    } catch (error) {
      if (!(error instanceof CopyLost)) throw error;
    }
  }
  throw lostTooOften(run);
}

/**
 * Yields the output of `work`, which must be the beginning of a backup. If a member loses one of its copies, yields
 * `restart` to discard that output, and runs `work` again.
 *
 * @throws (rejects) as `withCopies` does
 */
export async function* streamCopies<T>(
  run: BackupRun,
  restart: T,
  work: (attempt: number) => AsyncIterable<T>,
): AsyncGenerator<T, void> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    let hasOutput = false;
    try {
      for await (const item of work(attempt)) {
        hasOutput = true;
        yield item;
      }
      return;
    } catch (error) {
      if (!(error instanceof CopyLost)) throw error;
    }
    if (hasOutput) yield restart;
  }
  throw lostTooOften(run);
}

/** Yields a snapshot of a group's machine as the first part of a backup, and returns its position. */
export async function* statePages(
  run: BackupRun,
  source: CopySource,
  part: string,
): AsyncGenerator<BackupPage, readonly [index: number, time: number]> {
  let position: [number, number] = [0, 0];
  yield* streamCopies<BackupPage>(run, [part, RESTART], async function* (attempt) {
    using copy = new StateCopy(run, await source(attempt));
    await copy.begin();
    position = [copy.index, copy.time];
    for await (const page of copy.pages()) yield [part, page];
  });
  return position;
}

function lostTooOften({ lifetime: { name } }: BackupRun): Error {
  const message = `Cannot back up '${name}': its members lost the copy ${ATTEMPTS} times, through restarts or leader changes. Retry later.`;
  return new TroupeError('TROUPE_SERVICE_UNAVAILABLE', message, { data: { name } });
}

/** Returns a snapshot of a group's machine that has every command that completed before the call. */
export function copyState(
  run: BackupRun,
  source: CopySource,
): Promise<{ readonly index: number; readonly time: Ticks; readonly pages: readonly Uint8Array[] }> {
  return withCopies(run, async (attempt) => {
    using copy = new StateCopy(run, await source(attempt));
    await copy.begin();
    return { index: copy.index, time: copy.time, pages: await copy.read() };
  });
}

/** Returns the backup of a service whose data is the state of one group. */
export function machineBackup(subject: BackupSubject, source: CopySource): BackupSource {
  return (run) => encodeBackup(run, subject, statePages(run, source, STATE));
}
