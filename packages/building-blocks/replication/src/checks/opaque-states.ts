/**
 * Limits the cost of checking a state that holds a closure or a native object, such as a database handle. Each `restore` may
 * then allocate resources that the garbage collector does not count.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Context } from '@troupe/actors';
import type { AnyMachine } from './check-messages.ts';
import { partsOf } from './exact-hash.ts';
import type { Work } from './fallback.ts';
import { PrivateFields } from './private-fields.ts';
import { isObject, typeOf } from './state-difference.ts';

/** A state with more visible values is always checked. */
const VALUES_MAX = 1 << 16;
const VALUES_PER_STEP = 4_096;
/** Garbage is collected after copies of this total size. A copy counts as at least 1 MiB, because it may hold a file open. */
const COPIED_BYTES = { max: 64 << 20, minPerCopy: 1 << 20 } as const;

export class OpaqueStates {
  readonly #ctx: Context;
  #passed: { readonly machine: AnyMachine; readonly values: readonly unknown[] } | undefined;
  #copiedBytes = 0;

  constructor(ctx: Context) {
    this.#ctx = ctx;
  }

  /** Whether a check would compare the same values as one that has passed. */
  *isUnchanged(machine: AnyMachine, state: unknown): Work<boolean> {
    const passed = this.#passed;
    return machine === passed?.machine && isDeepStrictEqual(yield* visibleValuesOf(state), passed.values);
  }

  /** Call it when a restored copy has proved equal to such a state. */
  *onPassed(machine: AnyMachine, state: unknown, bytes: number): Work<void> {
    const values = yield* visibleValuesOf(state);
    this.#passed = values && { machine, values };
    // A large visible part makes V8 collect by itself.
    if (values !== undefined) this.#copiedBytes += Math.max(bytes, COPIED_BYTES.minPerCopy);
    if (this.#copiedBytes < COPIED_BYTES.max) return;
    this.#copiedBytes = 0;
    this.#ctx.cell.kernel.host.collectGarbage?.();
  }
}

/** Returns undefined if the state is large, or if it cannot be listed. */
function* visibleValuesOf(state: unknown): Work<unknown[] | undefined> {
  using privateFields = new PrivateFields();
  try {
    return yield* privateFields.serve(listValues(state, privateFields));
  } catch {
    return undefined;
  }
}

/** The list refers to no object of the state. An object appears as its number, in the order of discovery. */
function* listValues(state: unknown, privateFields: PrivateFields): Work<unknown[] | undefined> {
  const numbers = new Map<object, number>([[[state], 0]]);
  const values: unknown[] = [];
  for (const object of numbers.keys()) {
    const names = privateFields.namesOf(object) ?? [];
    values.push([typeOf(object)]);
    for (const parts of [yield* privateFields.valuesOf(object, names), partsOf(object)])
      for (const part of parts) {
        if (isObject(part)) values.push([numbers.getOrInsert(part, numbers.size)]);
        else values.push(typeof part === 'function' ? [] : part);
        if (values.length > VALUES_MAX) return undefined;
        if (values.length % VALUES_PER_STEP === 0) yield;
      }
  }
  return values;
}
