/** A replicated key-value store as its users see it: a handle whose machine is `keyValue()`, by methods. */
import { mustHaveOnly, optionInvalid } from '@troupe/actors';
import { isTroupeError, type Ticks } from '@troupe/protocol';
import type {
  Expectation,
  KeyValueAnswer,
  KeyValueChange,
  KeyValueCommand,
  KeyValueEntry,
  KeyValueQuery,
  KeyValueResult,
} from '@troupe/raft';
import { checkRequestOptions, type RequestOptions } from '@troupe/replication';
import { raftError } from './errors.ts';
import type { RaftHandle, ReadOptions } from './handle.ts';

export type KeyValueHandle = RaftHandle<KeyValueCommand, KeyValueQuery, KeyValueResult, KeyValueAnswer>;

/** Keys that begin with `prefix`, from `from` on, up to but without `to`: of those that are given, all hold. */
export interface KeyRange {
  readonly prefix?: string;
  readonly from?: string;
  readonly to?: string;
}

export interface PutOptions extends RequestOptions {
  /** The key goes when this lease ends. Without one it stays, also where it had one: give that again, as its entry says it. */
  readonly lease?: number | null;
}

export interface WatchOptions extends KeyRange {
  /**
   * The revision to go on from. Default: that of the store, for which it is asked when the loop begins; so a change that is made
   * meanwhile may be left out. Who must miss none gives that of a `range`, of its first part where it has several, or of a change.
   */
  readonly after?: number;
  readonly signal?: AbortSignal;
}

const RANGE = ['prefix', 'from', 'to'];

/** Between two looks whether leases must end. @units milliseconds */
const LEASES_MILLISECONDS = 1_000;

export class KeyValueStore implements Disposable {
  readonly handle: KeyValueHandle;
  private readonly passing: NodeJS.Timeout;

  /** @throws TROUPE_OPTION_INVALID */
  constructor(handle: KeyValueHandle) {
    if (typeof (handle as Partial<KeyValueHandle> | undefined)?.propose !== 'function')
      throw optionInvalid('the handle of a KeyValueStore', 'what start resolves with (await it)', handle);
    this.handle = handle;
    // Log time stands still where nobody writes; while there are leases, it must go on.
    this.passing = setInterval(() => {
      this.passTime().catch((error) => {
        // No handle opens again: a store that nobody has disposed of would keep it, and ask, for ever.
        if (isTroupeError(error, 'TROUPE_RAFT_CLOSED')) this[Symbol.dispose]();
      });
    }, LEASES_MILLISECONDS).unref();
  }

  /** @returns its revision @throws (rejects) TROUPE_RAFT_REFUSED; as `propose` */
  async put(key: string, value: unknown, options: PutOptions = {}): Promise<number> {
    checkRequestOptions('KeyValueStore.put', options, ['lease']);
    const { lease, ...its } = options;
    return (await this.told({ kind: 'put', key, value, lease: lease ?? undefined }, 'put', its)).revision;
  }

  /** By default linearizable. @throws (rejects) as `read` */
  async get(key: string, options?: ReadOptions): Promise<KeyValueEntry | null> {
    return (await this.asked({ kind: 'get', key }, 'entry', options)).entry;
  }

  /** @returns null where there was no such key @throws (rejects) TROUPE_RAFT_REFUSED; as `propose` */
  async delete(key: string, options?: RequestOptions): Promise<number | null> {
    return (await this.told({ kind: 'delete', key }, 'deleted', options)).revision;
  }

  /** @returns the revision of the change, or null, and what was found @throws (rejects) TROUPE_RAFT_REFUSED; as `propose` */
  async compareAndSet(
    key: string,
    expected: Expectation,
    value: unknown,
    options: PutOptions = {},
  ): Promise<{ readonly revision: number | null; readonly found: KeyValueEntry | null }> {
    checkRequestOptions('KeyValueStore.compareAndSet', options, ['lease']);
    const { lease, ...its } = options;
    return await this.told(
      { kind: 'compare-and-set', key, expected, value, lease: lease ?? undefined },
      'compared',
      its,
    );
  }

  /** @throws (rejects) TROUPE_RAFT_REFUSED; as `propose` */
  async compareAndDelete(
    key: string,
    expected: Expectation,
    options?: RequestOptions,
  ): Promise<{ readonly revision: number | null; readonly found: KeyValueEntry | null }> {
    return await this.told({ kind: 'compare-and-delete', key, expected }, 'compared', options);
  }

  /** One part of a range; where it does not end, `next` is where to go on from. @throws (rejects) TROUPE_RAFT_REFUSED; as `read` */
  async range(
    range: KeyRange & { readonly limit?: number } = {},
    options?: ReadOptions,
  ): Promise<{ readonly entries: readonly KeyValueEntry[]; readonly next: string | null; readonly revision: number }> {
    mustHaveOnly('KeyValueStore.range', range, [...RANGE, 'limit']);
    const { from = '', to } = bounds(range);
    return await this.asked({ kind: 'range', from, to, limit: range.limit }, 'range', options);
  }

  /**
   * Every change, in order, as it is committed, from a revision on: some member tells when there is more. It goes on whoever
   * leads, and whoever ends. It ends with its signal, or where the loop over it does.
   *
   * @throws (rejects) TROUPE_OPTION_INVALID, TROUPE_RAFT_COMPACTED; as `read`
   */
  async *watch(options: WatchOptions = {}): AsyncGenerator<KeyValueChange, void> {
    mustHaveOnly('KeyValueStore.watch', options, [...RANGE, 'after', 'signal']);
    const { after, signal } = options;
    const { from, to } = bounds(options);
    const ending = signal === undefined ? {} : { signal };
    let seen = after ?? 0;
    if (after !== 0) {
      try {
        const { revision } = await this.asked({ kind: 'get', key: '' }, 'entry', ending);
        seen = after ?? revision;
        if (seen > revision) throw yetToCome(seen, revision);
      } catch (error) {
        if (signal?.aborted === true) return;
        throw error;
      }
    }
    const answers = this.handle.follow(() => ({ kind: 'changes', after: seen, from, to }), {
      hasMore: (answer) => answer.kind === 'changes' && answer.changes.length > 0,
      ...ending,
    });
    for await (const answer of answers) {
      if (answer.kind === 'compacted')
        throw raftError(
          'TROUPE_RAFT_COMPACTED',
          `Expected the changes since revision ${seen}, got those since ${answer.oldest} alone. Read the range anew, and watch from the revision of its first part.`,
          { after: seen, oldest: answer.oldest },
        );
      if (answer.kind !== 'changes') throw refused(answer);
      seen = answer.after;
      for (const change of answer.changes) {
        if (signal?.aborted === true) return;
        yield change;
      }
    }
  }

  /** @returns its id @throws (rejects) TROUPE_RAFT_REFUSED; as `propose` */
  async grantLease(milliseconds: number, options?: RequestOptions): Promise<number> {
    const ticks = Math.ceil(milliseconds / this.handle.tickMilliseconds) as Ticks;
    return (await this.told({ kind: 'grant-lease', ticks }, 'lease-granted', options)).lease;
  }

  /** @throws (rejects) TROUPE_RAFT_REFUSED where it has ended; as `propose` */
  async renewLease(lease: number, options?: RequestOptions): Promise<void> {
    await this.told({ kind: 'renew-lease', lease }, 'lease-renewed', options);
  }

  /** Ends it, and with it its keys. @throws (rejects) as `propose` */
  async revokeLease(lease: number, options?: RequestOptions): Promise<void> {
    await this.told({ kind: 'revoke-lease', lease }, 'lease-revoked', options);
  }

  /** The handle stays open. */
  [Symbol.dispose](): void {
    clearInterval(this.passing);
  }

  private async passTime(): Promise<void> {
    const { count } = await this.asked({ kind: 'leases' }, 'leases', { consistency: 'stale' });
    if (count > 0) await this.handle.propose({ kind: 'pass-time' });
  }

  private async told<K extends KeyValueResult['kind']>(
    command: KeyValueCommand,
    kind: K,
    options?: RequestOptions,
  ): Promise<Extract<KeyValueResult, { kind: K }>> {
    const result = await this.handle.propose(command, options);
    if (result.kind !== kind) throw refused(result);
    return result as Extract<KeyValueResult, { kind: K }>;
  }

  private async asked<K extends KeyValueAnswer['kind']>(
    query: KeyValueQuery,
    kind: K,
    options?: ReadOptions,
  ): Promise<Extract<KeyValueAnswer, { kind: K }>> {
    const answer = await this.handle.read(query, options);
    if (answer.kind !== kind) throw refused(answer);
    return answer as Extract<KeyValueAnswer, { kind: K }>;
  }
}

/** 1. A watcher has seen revision 9; 2. a backup is restored that ends at 5; 3. what is then changed is 6 to 9, and it would wait for 10. */
function yetToCome(after: number, revision: number): Error {
  return raftError(
    'TROUPE_RAFT_COMPACTED',
    `Expected a revision that the store has come to, at most ${revision}, got ${after}: it was restored from an older backup, or is another. Read the range anew, and watch from the revision of its first part.`,
    { after, revision },
  );
}

function bounds({ prefix = '', from = '', to }: KeyRange): { from: string; to: string | undefined } {
  const end = endOf(prefix);
  return { from: from > prefix ? from : prefix, to: to === undefined || (end !== undefined && end < to) ? end : to };
}

/** The first key that is above all that begin with the prefix. */
function endOf(prefix: string): string | undefined {
  for (let length = prefix.length; length > 0; length--) {
    const last = prefix.charCodeAt(length - 1);
    if (last < 0xffff) return prefix.slice(0, length - 1) + String.fromCharCode(last + 1);
  }
  return undefined;
}

function refused(got: { readonly kind: string; readonly reason?: string; readonly detail?: string }): Error {
  const message = got.detail ?? `Expected the key-value machine to do it, got '${got.kind}'.`;
  return raftError('TROUPE_RAFT_REFUSED', message, { reason: got.reason ?? got.kind });
}
