/**
 * Validation errors. A rule throws a `Refusal`, and the copier or encoder adds the path and makes it a `TroupeError`.
 */

import { TroupeError } from '@troupe/protocol';
import { formatPath, type PathStep, shortenPath } from './value-path.ts';

/**
 * An internal validation failure. It is not an Error, because it never leaves this package and needs no stack trace.
 */
export class Refusal {
  /** What was found, as a noun phrase. */
  readonly got: string;
  /** What to do instead, as a sentence. */
  readonly advice: string;
  /** The offending property of the current object, or `undefined` if the object itself is at fault. */
  readonly step: PathStep | undefined;
  readonly cause: unknown;

  constructor(got: string, advice: string, step?: PathStep, cause?: unknown) {
    this.got = got;
    this.advice = advice;
    this.step = step;
    this.cause = cause;
  }
}

/**
 * The maximum number of stack frames between the sender and the error. The trace is extended to reach the sender's
 * line.
 */
const FRAMES_WITHIN = 20;

export function validationError(refusal: Refusal, root: string, steps: readonly PathStep[]): TroupeError {
  const all = refusal.step === undefined ? steps : [...steps, refusal.step];
  const path = formatPath(root, all);
  return withDeeperStack(
    () =>
      new TroupeError(
        'TROUPE_VALUE_REFUSED',
        `Cannot send the value at ${shortenPath(path)}, got ${refusal.got}. ${refusal.advice}`,
        {
          data: { path, got: refusal.got },
          ...(refusal.cause === undefined ? {} : { cause: refusal.cause }),
        },
      ),
  );
}

/** Raises V8's `Error.stackTraceLimit` temporarily. Has no effect if the limit is missing or read-only. */
function withDeeperStack<E extends Error>(make: () => E): E {
  const before: unknown = Reflect.get(Error, 'stackTraceLimit');
  if (typeof before !== 'number') return make();
  Reflect.set(Error, 'stackTraceLimit', before + FRAMES_WITHIN);
  try {
    return make();
  } finally {
    Reflect.set(Error, 'stackTraceLimit', before);
  }
}

/** Finds the getter of `value` that threw during a traversal. Returns `undefined` if the error had another cause. */
export function brokenGetter(thrown: unknown, value: object): Refusal | undefined {
  // Thrown symbols are the encoder's own control signals.
  if (thrown instanceof Refusal || thrown instanceof TroupeError || typeof thrown === 'symbol') return undefined;
  if (isStackOverflow(thrown)) return undefined;
  for (const [key, descriptor] of Object.entries(Object.getOwnPropertyDescriptors(value))) {
    try {
      descriptor.get?.call(value);
    } catch (cause) {
      return new Refusal('an accessor that throws', 'Send data without accessors.', key, cause);
    }
  }
  return undefined;
}

function isStackOverflow(thrown: unknown): boolean {
  return thrown instanceof RangeError && thrown.message.includes('call stack');
}

/** Converts anything thrown during a traversal to a `TroupeError`. */
export function failedWalk(thrown: unknown, root: string, steps: readonly PathStep[]): TroupeError {
  if (thrown instanceof Refusal) return validationError(thrown, root, steps);
  if (thrown instanceof TroupeError) return thrown;
  // Even a shallow value overflows if the caller has used most of the stack.
  if (isStackOverflow(thrown)) {
    return validationError(new Refusal('more nested levels than the stack holds', 'Flatten the value.'), root, []);
  }
  const refusal = new Refusal('a part that throws when it is read', 'Send data without accessors.', undefined, thrown);
  return validationError(refusal, root, steps);
}
