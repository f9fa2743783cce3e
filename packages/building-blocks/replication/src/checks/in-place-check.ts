/**
 * Checks a snapshot on a member that lacks the memory for a second state. The member hashes its state, releases it, and
 * restores the snapshot. If the hash is the same, it continues from the restored state. Otherwise it rebuilds the state from its
 * last snapshot and its log, as a restart would.
 */
import type { Context } from '@troupe/actors';
import { bytesOf, hooksOf } from '@troupe/state-machine/internal';
import type { AnyMachine } from './check-messages.ts';
import { type ContentHash, contentDifference, contentHashOf, TooManyObjects } from './content-hash.ts';
import type { Work } from './fallback.ts';
import { CORRECTION, LostState, PostponedSnapshot, restoreOrPostpone, UNCHECKED } from './snapshot-errors.ts';

/** @internal The member's only reference to its state, which includes the version. */
export interface StateSlot {
  readonly holder: object;
  readonly key: string;
  /** Called when the state is released, and when it is back. Any other work on the state should wait meanwhile. */
  onAbsent(isAbsent: boolean): void;
  /**
   * Returns the work that gives a new state, which has run the same commands and no reads. That work no longer needs the log.
   *
   * @throws a PostponedSnapshot if the log lacks those commands
   */
  replay(): Work<unknown>;
}

export const runningOf = (machine: AnyMachine, state: unknown): readonly [AnyMachine, unknown] =>
  hooksOf(machine).running?.(state) ?? [machine, state];

export class InPlaceChecks {
  readonly #ctx: Context;
  readonly #machine: AnyMachine;
  #hasWarned = false;
  /** Whether reads fill a cache, so that only a rebuilt state can pass. */
  #hasCache = false;
  /** The version whose snapshots omit data. Only more memory can help it. */
  #omitting: { readonly machine: AnyMachine; readonly error: PostponedSnapshot } | undefined;

  constructor(ctx: Context, machine: AnyMachine) {
    this.#ctx = ctx;
    this.#machine = machine;
  }

  get hasFoundOmission(): boolean {
    return this.#omitting !== undefined;
  }

  /** Commands must wait meanwhile. @throws a PostponedSnapshot or a LostState */
  *run(slot: StateSlot): Work<void> {
    const check = new Check(this.#ctx, this.#machine, slot);
    if (check.machine === this.#omitting?.machine) throw this.#omitting.error;
    const { log, name: member } = this.#ctx;
    if (!this.#hasWarned)
      log.warn(
        { member },
        'a member lacks the memory for a second state, so its calls wait while it checks a snapshot. Raise its memory limit to shorten these pauses',
      );
    this.#hasWarned = true;
    const detail = yield* check.withoutState(this.#rounds(check));
    if (detail === undefined) return;
    const error = new PostponedSnapshot(
      `keeps its log, because its snapshot omits something that commands have changed, and it lacks the memory to store the whole state. ${detail} ${CORRECTION}`,
    );
    this.#omitting = { machine: check.machine, error };
    throw error;
  }

  *#rounds(check: Check): Work<string | undefined> {
    if (this.#hasCache) yield* check.rebuild();
    else if ((yield* check.round()) === undefined) return undefined;
    this.#hasCache = true;
    return yield* check.round();
  }
}

/** A suspended generator keeps its variables alive, so each state is known only to a method that ends before the next exists. */
class Check {
  /** The running version. */
  readonly machine: AnyMachine;
  readonly #ctx: Context;
  readonly #wrapper: AnyMachine;
  readonly #slot: StateSlot;
  readonly #holder: object;
  readonly #key: string;
  /** One for each round. The core may drop its log while the check runs. */
  readonly #replays: Work<unknown>[];
  readonly #shared = new WeakMap<object, number>();
  #state: unknown;

  constructor(ctx: Context, wrapper: AnyMachine, slot: StateSlot) {
    const wrapped: unknown = Reflect.get(slot.holder, slot.key);
    this.#ctx = ctx;
    this.#wrapper = wrapper;
    this.#slot = slot;
    this.#replays = [slot.replay(), slot.replay()];
    [this.machine, this.#state] = runningOf(wrapper, wrapped);
    // The version stays available.
    [this.#holder, this.#key] = this.machine === wrapper ? [slot.holder, slot.key] : [wrapped as object, 'inner'];
  }

  /** Runs work that releases the state. Any other code that reads it, such as a system snapshot, first does the remaining steps. */
  *withoutState(work: Work<string | undefined>): Work<string | undefined> {
    let outcome = undefined as { readonly detail: string | undefined } | { readonly error: unknown } | undefined;
    const step = (): void => {
      try {
        const { done, value } = work.next();
        if (done) outcome = { detail: value };
      } catch (error) {
        outcome = { error };
      }
      if (outcome === undefined || ('error' in outcome && outcome.error instanceof LostState)) return;
      Object.defineProperty(this.#holder, this.#key, { value: this.#state, writable: true });
      this.#slot.onAbsent(false);
    };
    const get = (): unknown => {
      while (outcome === undefined) step();
      if ('error' in outcome && outcome.error instanceof LostState) throw outcome.error;
      return this.#state;
    };
    this.#slot.onAbsent(true);
    Object.defineProperty(this.#holder, this.#key, { get });
    for (; outcome === undefined; yield) step();
    if ('error' in outcome) throw outcome.error;
    return outcome.detail;
  }

  /** Returns what the snapshot omits, in which case the state has been rebuilt. */
  *round(): Work<string | undefined> {
    const [bytes, hash] = yield* this.#serialize();
    let isRestored = false;
    this.#release();
    try {
      const detail = contentDifference(hash, yield* this.#restoreAndHash(bytes));
      isRestored = detail === undefined;
      return detail;
    } finally {
      if (!isRestored) yield* this.rebuild();
    }
  }

  *#serialize(): Work<readonly [Uint8Array, ContentHash]> {
    const bytes = yield* bytesOf(this.machine, this.#state);
    const bytesMax = this.#ctx.cell.kernel.host.collectGarbage?.() ?? Infinity;
    try {
      return [bytes, yield* contentHashOf(this.#state, { bytesMax, shared: this.#shared })];
    } catch (error) {
      if (!(error instanceof TooManyObjects)) throw error;
      throw new PostponedSnapshot(
        `keeps its log, because it lacks the memory to check its snapshot. Raise its memory limit. ${UNCHECKED}`,
      );
    }
  }

  *#restoreAndHash(bytes: Uint8Array): Work<ContentHash> {
    this.#state = yield* restoreOrPostpone(this.machine, bytes);
    return yield* contentHashOf(this.#state, { shared: this.#shared });
  }

  *rebuild(): Work<void> {
    this.#release();
    try {
      [, this.#state] = runningOf(this.#wrapper, yield* this.#replays.pop() as Work<unknown>);
    } catch (cause) {
      throw new LostState(`A member cannot rebuild its state after the check of a snapshot: ${cause}`, { cause });
    }
  }

  #release(): void {
    this.#state = undefined;
    // V8 does not know the limit of a container, so it might keep both states.
    this.#ctx.cell.kernel.host.collectGarbage?.();
  }
}
