/**
 * Troupe's error class. Each package lists its codes in its own `errors.ts`, from which the error reference is
 * generated.
 */

import { type ErrorKind, kindOfCode } from './error-kind.ts';

/** A stable identifier for an error, such as `TROUPE_INVARIANT`. */
export type ErrorCode = `TROUPE_${string}`;

/** The optional fields of a `TroupeError`. */
export interface ErrorDetails {
  /** The error that led to this one. */
  readonly cause?: unknown;
  /** Machine-readable details as plain data, such as the undelivered message or the path to an invalid value. */
  readonly data?: Readonly<Record<string, unknown>>;
  /** The error's kind, if it is not the usual one for its code. */
  readonly kind?: ErrorKind;
}

/**
 * An error with a stable `code` and machine-readable `data`. Test for it with `isTroupeError`.
 */
export class TroupeError extends Error {
  override readonly name: string = 'TroupeError';
  /** Identifies the error. Unlike the message, it is stable across releases. */
  readonly code: ErrorCode;
  /** Machine-readable details. The fields depend on the code. */
  readonly data: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    super(bounded(message), 'cause' in details ? { cause: details.cause } : undefined);
    this.code = code;
    this.data = details.data ?? {};
    if (details.kind !== undefined) this.kind = details.kind;
  }

  /** How a caller can react. Every service uses the same kinds. */
  get kind(): ErrorKind {
    return kindOfCode(this.code);
  }

  /** An own property travels with the error to other threads. */
  set kind(value: unknown) {
    Object.defineProperty(this, 'kind', { value, enumerable: true, writable: true, configurable: true });
  }
}

/** A message longer than this quotes an oversized value. Only its beginning and its end are kept. */
const MESSAGE_MAX = 4_096;
const END_KEPT = 200;

function bounded(message: string): string {
  if (typeof message !== 'string' || message.length <= MESSAGE_MAX) return message;
  const omitted = message.length - 2 * END_KEPT;
  return `${message.slice(0, END_KEPT)}… (${omitted} more characters) …${message.slice(-END_KEPT)}`;
}

/**
 * Returns whether `error` is a `TroupeError`, and has `code` if one is given. Unlike `instanceof`, it also
 * recognizes an error from another copy of Troupe, or from data that an earlier release stored.
 *
 * @example
 * try {
 *   ticks(-1);
 * } catch (error) {
 *   if (isTroupeError(error, 'TROUPE_CORE_OPTIONS')) console.log(error.data);
 * }
 */
export function isTroupeError(error: unknown, code?: ErrorCode): error is TroupeError {
  if (!(error instanceof Error)) return false;
  const { code: got, data } = error as Partial<TroupeError>;
  if (typeof got !== 'string' || !got.startsWith('TROUPE_') || typeof data !== 'object' || data === null) return false;
  return code === undefined || got === code;
}
