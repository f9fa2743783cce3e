/**
 * Assertions that are always enabled. A failed assertion means a bug: the core stops and its supervisor takes over.
 * Report bad input from a peer with `out.ignore(reason)` instead.
 */
import { TroupeError } from './error.ts';
import { preview } from './preview.ts';

/**
 * Asserts an invariant of a core.
 *
 * @param what The expected state, phrased to follow "Expected", such as `'one leader per term'`.
 * @param data Values to include in the error's message and `data`.
 * @throws TROUPE_INVARIANT if `condition` is false.
 */
export function assert(condition: boolean, what: string, data?: Readonly<Record<string, unknown>>): asserts condition {
  if (!condition) failInvariant(what, data);
}

/**
 * Returns `value` after asserting that it is neither `undefined` nor `null`, for example after an indexed access.
 *
 * @throws TROUPE_INVARIANT if the value is missing.
 */
export function assertDefined<T>(value: T | undefined | null, what: string): T {
  if (value === undefined || value === null) failInvariant(`${what} to be present`, { value });
  return value;
}

/**
 * Asserts that a core's `step` did not return a promise. TypeScript accepts an async function as `step`, but any
 * effects after its first `await` would come too late. Every caller of `step` must check this, including operators,
 * because only the caller sees the return value.
 *
 * @param returned The return value of `step`.
 * @param core The core's name, for the error message.
 * @throws TROUPE_INVARIANT if `returned` is a promise.
 */
export function assertSynchronous(returned: unknown, core: string): void {
  if (!(returned instanceof Promise)) return;
  // Late effects make the promise reject. An unhandled rejection would end the process before this error is reported.
  returned.catch(() => {});
  failInvariant('a step that is synchronous', { core });
}

/**
 * Marks the `default` branch of an exhaustive `switch`. The call does not compile if a case is missing.
 *
 * @throws TROUPE_INVARIANT if it is reached at run time.
 */
export function unreachable(value: never): never {
  return failInvariant('every case to be handled', { value });
}

/**
 * Validates an option in a core's `init` or in an operator.
 *
 * @param expected The valid values, phrased to follow "Expected".
 * @param got The value that was passed.
 * @throws TROUPE_CORE_OPTIONS if `condition` is false.
 */
export function assertOption(condition: boolean, expected: string, got: unknown): asserts condition {
  if (condition) return;
  throw new TroupeError('TROUPE_CORE_OPTIONS', `Expected ${expected}, got ${preview(got)}. Correct this option.`, {
    data: { expected, got },
  });
}

/** The simulator's shrinker identifies a failure by the text before ", got", so variable data must come after it. */
function failInvariant(what: string, data?: Readonly<Record<string, unknown>>): never {
  const message = `Invariant violated. Expected ${what}, got ${show(data)}. This is a bug in the protocol.`;
  throw new TroupeError('TROUPE_INVARIANT', message, {
    data: data ?? {},
  });
}

function show(value: unknown): string {
  if (typeof value === 'number' || value === undefined) return String(value);
  try {
    return JSON.stringify(value, showPart) ?? String(value);
  } catch {
    return String(value);
  }
}

/** A `JSON.stringify` replacer for the values that JSON cannot represent. */
function showPart(_key: string, part: unknown): unknown {
  if (typeof part === 'bigint') return `${part}n`;
  return part === undefined || (typeof part === 'number' && !Number.isFinite(part)) ? String(part) : part;
}
