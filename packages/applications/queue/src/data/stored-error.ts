/** Stores the error of a dead letter, and reads it back as plain data. */

import { plainError } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { decodeOn, encodeValue } from '@troupe/entity/extension';
import { isTroupeError } from '@troupe/protocol';
import type { ErrorRecord } from './format.ts';

/** The error of a dead letter, as plain data. Fields that cannot be stored, or that exceed 16 KiB in total, are left out. */
export interface StoredError {
  /** The error's name, such as `TypeError`. */
  readonly name: string;
  /** The first 300 characters of its message. */
  readonly message: string;
  /** Its code, if that is a string. */
  readonly code: string | undefined;
  /** The start of its stack trace. It is not enumerable. */
  readonly stack?: string;
  /** Its cause. An error has the form of this interface. */
  readonly cause?: unknown;
  /** Its other fields, such as the `status` of an HTTP error, or the `kind` and `data` of a `TroupeError`. */
  readonly [field: string]: unknown;
}

const FIELDS_BYTES_MAX = 2 ** 14;
const STACK_LENGTH_MAX = 1_000;
const CAUSES_MAX = 4;

/** Never throws. */
export function storeError(kernel: BareKernel, thrown: unknown): ErrorRecord {
  const plain = plainError(thrown);
  const fields = (error: unknown): Uint8Array =>
    encodeValue('payload', {
      // The copy has no sockets, functions or credentials.
      ...fieldsOf(kernel.copy(error, 'error'), { bytes: FIELDS_BYTES_MAX }, CAUSES_MAX),
      stack: plain.stack?.slice(0, STACK_LENGTH_MAX),
    });
  return { ...summaryOf(plain), fields: attempt(() => fields(thrown)) ?? attempt(() => fields(plain)) };
}

export function restoreError(kernel: BareKernel, { fields, ...summary }: ErrorRecord): StoredError {
  const error = { ...(fields && attempt(() => decodeOn(kernel, 'queue', fields) as object)), ...summary };
  // A bigint or a cycle must not keep a dead letter from being written as JSON.
  for (const [key, value] of Object.entries(error))
    if (key === 'stack' || attempt(() => JSON.stringify([value])) === undefined)
      Object.defineProperty(error, key, { enumerable: false });
  return error;
}

function summaryOf({ name, message, code }: Error & { readonly code?: unknown }): ErrorRecord {
  return {
    name: name.slice(0, 64),
    message: message.slice(0, 300),
    code: typeof code === 'string' ? code.slice(0, 64) : undefined,
  };
}

function fieldsOf(error: unknown, budget: { bytes: number }, causes: number): object {
  if (typeof error !== 'object' || error === null) return {};
  const { cause, errors } = error as AggregateError;
  const isNested = cause instanceof Error;
  const all = {
    ...(isTroupeError(error) && { kind: error.kind }),
    ...error,
    errors,
    cause: isNested ? undefined : cause,
  };
  const fitting = Object.entries(all).filter((field) => {
    const bytes = attempt(() => encodeValue('payload', field).length) ?? Infinity;
    if (field[1] === undefined || bytes > budget.bytes) return false;
    budget.bytes -= bytes;
    return true;
  });
  if (isNested && causes > 0)
    fitting.push(['cause', { ...summaryOf(plainError(cause)), ...fieldsOf(cause, budget, causes - 1) }]);
  return Object.fromEntries(fitting);
}

function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
