/**
 * Limits the cost of checking a state that holds a closure or a native object, such as a database handle. Each `restore` may
 * then allocate resources that the garbage collector does not count.
 */
import type { Context } from '@troupe/actors';
import type { AnyMachine } from './check-messages.ts';
import { type ContentHash, contentHashOf } from './content-hash.ts';
import type { Work } from './fallback.ts';

/** A state that takes more steps to hash is always checked. */
const STEPS_MAX = 16;
/** Garbage is collected after copies of this total size. A copy counts as at least 1 MiB, because it may hold a file open. */
const COPIED_BYTES = { max: 64 << 20, minPerCopy: 1 << 20 } as const;

export class OpaqueStates {
  readonly #ctx: Context;
  #passed: { readonly machine: AnyMachine; readonly hash: number } | undefined;
  #copiedBytes = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  /** Whether a check would compare the same values as one that has passed. */
  *isUnchanged(machine: AnyMachine, state: unknown): Work<boolean> {
    return machine === this.#passed?.machine && (yield* smallHashOf(state))?.hash === this.#passed.hash;
  }

  /** Call it when a restored copy has proved equal to a state that may be opaque. */
  *onPassed(machine: AnyMachine, state: unknown, bytes: number): Work<void> {
    const found = yield* smallHashOf(state);
    this.#passed = found?.isOpaque ? { machine, hash: found.hash } : undefined;
    // A large visible part makes V8 collect by itself.
    if (this.#passed !== undefined) this.#copiedBytes += Math.max(bytes, COPIED_BYTES.minPerCopy);
    if (this.#copiedBytes < COPIED_BYTES.max) return;
    this.#copiedBytes = 0;
    this.#ctx.cell.kernel.host.collectGarbage?.();
  }
}

function* smallHashOf(state: unknown): Work<ContentHash | undefined> {
  const work = contentHashOf(state);
  try {
    for (let left = STEPS_MAX; left > 0; left--, yield) {
      const { done, value } = work.next();
      if (done) return value;
    }
    return undefined;
  } finally {
    work.return(undefined as never);
  }
}
