/**
 * Checks, before a stop replaces the log with a snapshot, that the snapshot restores the state.
 *
 * If it does not, it may have lost data, or only a cache. The member therefore keeps both the log and that snapshot. Its
 * next start replays the log, and falls back on the snapshot only if edited code has led the replay to another state.
 */
import type { Context } from '@troupe/actors';
import { isRecord } from '@troupe/protocol/internal';
import { clientHost } from '@troupe/service-kit';
import { MemoryGuard, type OpenStore } from '@troupe/service-kit/internal';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import type { AnyMachine } from './check-messages.ts';
import { readLargeValue, writeLargeValue } from './large-value.ts';
import { type Difference, differenceOf, NO_TIME } from './state-difference.ts';
import { hashOf } from './state-digest.ts';

/** A member's state at its current position. `Whole` includes what Troupe keeps around the user's state. */
export interface Restorable<Whole> {
  /** Absent for a table, whose snapshot methods are Troupe's. */
  readonly machine?: AnyMachine;
  current(): Whole;
  userState(whole: Whole): unknown;
  snapshot(): Uint8Array;
  restore(data: Uint8Array): Whole;
  replace(whole: Whole): void;
}

interface Fallback {
  readonly format: number;
  readonly position: number;
  /** The hashes of the machine's source text. */
  readonly code: { readonly apply: number; readonly snapshot: number };
  /** The state's keys, if it is a plain object. An edit may add others. */
  readonly fields: readonly string[] | null;
  /** The hash of the state itself, or null if a hash cannot cover it. */
  readonly hash: number | null;
  readonly detail: string;
  readonly data: Uint8Array;
}

const FORMAT = 1;
/** The check blocks the thread for about a second per 10 MiB. A larger state is saved unchecked, like a periodic snapshot. */
const CHECKED_BYTES_MAX = 32 << 20;
/** An estimate of the memory that restoring and comparing take, for each byte of the snapshot. */
const MEMORY_PER_BYTE = 8;

/** An estimate of how much longer the check takes than the snapshot. A restore cannot be interrupted. */
const CHECK_PER_SNAPSHOT_TIME = 4;
const NO_MEMORY: Difference = { kind: 'hidden', detail: 'The memory is too short for a second copy of the state.' };

const SNAPSHOT_METHODS = ['snapshot', 'restore', 'snapshotInTurns', 'restoreInTurns'] as const;

/** @internal */
export class RestoreCheck<Whole = unknown> {
  /** The size of the latest periodic or restored snapshot. */
  snapshotBytes = 0;
  /** The position at which the fallback has replaced the replayed state. */
  usedAt: number | undefined;
  readonly #ctx: Context;
  readonly #store: OpenStore;
  readonly #state: Restorable<Whole>;
  readonly #name: string;
  readonly #code: Fallback['code'];
  /** The stored snapshot, until the replay has reached its position. */
  #fallback: Fallback | undefined;
  /** The fallback that has replaced the replayed state, without its data. */
  #used: { readonly fallback: Omit<Fallback, 'data'>; readonly restoredHash: number } | undefined;
  #hasWarned = false;

  /** @param name the name of the value in the store */
  constructor(ctx: Context, store: OpenStore, state: Restorable<Whole>, name = 'fallback') {
    this.#ctx = ctx;
    this.#store = store;
    this.#state = state;
    this.#name = name;
    const { machine } = state;
    this.#code = {
      apply: hashOf(`${machine?.apply}`),
      snapshot: hashOf(`${SNAPSHOT_METHODS.map((method) => machine?.[method])}`),
    };
    const bytes = readLargeValue(store(), name);
    const stored = bytes && (plainFromBytes(bytes) as Fallback);
    if (stored?.format === FORMAT) this.#fallback = stored;
  }

  /** The position at which the replay must call `settle`. */
  get pending(): number | undefined {
    return this.#fallback?.position;
  }

  /** Returns whether a snapshot may replace the log. Otherwise it writes the fallback, which the caller must sync. */
  check(position: number, within: number): boolean {
    if (this.#isTooLarge(this.snapshotBytes)) return true;
    const state = this.#state.userState(this.#state.current());
    const host = clientHost(this.#ctx);
    const start = host.now();
    const isLate = (): boolean => host.now() - start > within;
    let data: Uint8Array;
    let difference: Difference | undefined;
    try {
      data = this.#state.snapshot();
      if (this.#isTooLarge(data.length)) return true;
      if (!this.#hasMemoryFor(data)) difference = NO_MEMORY;
      else if (CHECK_PER_SNAPSHOT_TIME * (host.now() - start) > within) difference = NO_TIME;
      else difference = differenceOf(state, this.#state.userState(this.#state.restore(data)), isLate);
    } catch (error) {
      this.#warn({ kind: 'changed', detail: `Taking or restoring it threw: ${(error as Error | undefined)?.message}` });
      return false;
    }
    if (this.#used !== undefined && this.#used.restoredHash === hashOfFields(state, null))
      // The state is still the fallback's, so only the log has what that omits.
      return this.#keepLog({ ...this.#used.fallback, position, data });
    if (difference === undefined) return true;
    this.#warn(difference);
    const fields = typeof state === 'object' && state !== null && isRecord(state) ? Object.keys(state) : null;
    const hash = difference.kind === 'hidden' ? null : hashOfFields(state, fields);
    return this.#keepLog({ format: FORMAT, position, code: this.#code, fields, hash, detail: difference.detail, data });
  }

  /**
   * Replaces the replayed state with the fallback if they differ, and returns whether it did.
   *
   * @param hasFailed whether a replayed command threw
   */
  settle(hasFailed: boolean): boolean {
    const fallback = this.#fallback as Fallback;
    this.#fallback = undefined;
    try {
      if (!hasFailed && this.#keepsReplay(fallback)) return false;
      this.#state.replace(this.#state.restore(fallback.data));
      this.usedAt = fallback.position;
      const restoredHash = hashOfFields(this.#state.userState(this.#state.current()), null);
      const { data: _, ...header } = fallback;
      if (fallback.hash !== null && restoredHash !== null) this.#used = { fallback: header, restoredHash };
    } catch (error) {
      if (hasFailed) throw error;
      // The machine no longer reads the format of the fallback.
      return false;
    }
    this.#ctx.log.warn(
      { member: this.#ctx.name, difference: fallback.detail },
      'a member replayed its log to another state than it had when it stopped, so it continues from its snapshot. If that snapshot omits data, kill the process, and start the previous code with a corrected snapshot and restore',
    );
    return true;
  }

  /** Call it when a durable snapshot has this position. */
  dropUpTo(position: number): void {
    if (position < (this.pending ?? 0)) return;
    this.#fallback = this.#used = undefined;
    writeLargeValue(this.#store(), this.#name, null);
  }

  #keepLog(fallback: Fallback): false {
    writeLargeValue(this.#store(), this.#name, plainToBytes(fallback));
    return false;
  }

  #keepsReplay({ code, fields, hash, data }: Fallback): boolean {
    const { apply, snapshot } = this.#code;
    if (hash !== null && hash === hashOfFields(this.#state.userState(this.#state.current()), fields)) return true;
    // Hidden data cannot show that the replay is right. The user has probably corrected a snapshot that omitted it.
    if (hash === null && code.apply === apply && code.snapshot !== snapshot) return true;
    return Buffer.compare(this.#state.snapshot(), data) === 0;
  }

  #isTooLarge(bytes: number): boolean {
    if (bytes <= CHECKED_BYTES_MAX) return false;
    if (!this.#hasWarned)
      this.#ctx.log.warn(
        { member: this.#ctx.name, bytes, bytesMax: CHECKED_BYTES_MAX },
        'a member replaces its log with a snapshot that is too large to check. Data that the snapshot omits is lost, so test snapshot and restore on a smaller state',
      );
    this.#hasWarned = true;
    return true;
  }

  #hasMemoryFor({ length }: Uint8Array): boolean {
    const guard = new MemoryGuard(this.#ctx, () => undefined);
    guard.isFull();
    const { used = 0, limit = Infinity } = guard.reading ?? {};
    return used + MEMORY_PER_BYTE * length < limit;
  }

  #warn({ kind, detail }: Difference): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const { log, name: member } = this.#ctx;
    const fields = { member, difference: detail };
    if (kind === 'hidden') log.info(fields, 'a member keeps its log, because it cannot check its snapshot');
    else
      log.warn(
        fields,
        'a member keeps its log, because its snapshot does not restore its state. Unless the difference is only a cache, correct snapshot and restore, or the next periodic snapshot loses data',
      );
  }
}

function hashOfFields(state: unknown, fields: Fallback['fields']): number | null {
  try {
    return hashOf(fields ? Object.fromEntries(fields.map((key) => [key, Reflect.get(state as object, key)])) : state);
  } catch {
    // The state has a cycle.
    return null;
  }
}
