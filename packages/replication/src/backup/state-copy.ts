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
import type { MemberAnswer } from '../member-machine.ts';
import type { CopyAnswer, CopyQuery } from './state-copies.ts';

/** Sends a query to the member that serves a copy. `copy-begin` and `copy-seal` must be linearizable. */
export type AskMember = (query: CopyQuery, options: RequestOptions) => Promise<MemberAnswer<unknown>>;

/** Chooses the member for an attempt at a copy. Attempts count from 0. */
export type CopySource = (attempt: number) => AskMember | Promise<AskMember>;

/** The part of a backup that holds the state of a service's only group. */
export const STATE = 'state';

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
  async read(part: 'state' | 'tail' = 'state'): Promise<Uint8Array[]> {
    const pages: Uint8Array[] = [];
    for (let offset = 0; ; ) {
      const query = { kind: 'copy-page', id: this.#id, index: this.index, part, offset } as const;
      const { data, isLast } = await this.#send(query, 'copy-page');
      if (data.length > 0) pages.push(data);
      offset += data.length;
      this.#run.copied(data.length);
      if (isLast) return pages;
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
  const { name } = run.lifetime;
  const message = `Cannot back up '${name}': its members lost the copy ${ATTEMPTS} times, through restarts or leader changes. Retry later.`;
  throw new TroupeError('TROUPE_SERVICE_UNAVAILABLE', message, { data: { name } });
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
  async function* pagesOf(run: BackupRun): AsyncGenerator<BackupPage, void> {
    for (const page of (await copyState(run, source)).pages) yield [STATE, page];
  }
  return (run) => encodeBackup(run, subject, pagesOf(run));
}
