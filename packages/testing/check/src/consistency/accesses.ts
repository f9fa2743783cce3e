/**
 * Converts a history to reads and writes, and links each read to the write that it observed. Every write to a key must
 * use a distinct value, which makes that link unambiguous (Bouajjani et al., POPL 2017: differentiated histories).
 *
 * A read is `read` or `get`, and its output is the value. A write is `write` or `put`, with the value in `value`. A
 * read of a key that was never written returns the initial value.
 */

import { fingerprint, TroupeError } from '@troupe/protocol';
import type { Call, History, Operation } from '../history/history.ts';
import { equals } from '../models/call.ts';
import { toJson } from '../show/json.ts';

/** Values of `Access.from` for a read that has no source write. */
export const INITIAL = -1;
export const THIN_AIR = -2;

export interface Access {
  readonly operation: Operation<Call>;
  readonly key: number;
  readonly isWrite: boolean;
  readonly value: unknown;
  /** For a read, the index of the observed write. INITIAL for the initial value, THIN_AIR if no write produced it. */
  readonly from: number;
  /** The index of the process's previous access, or -1. An indeterminate write is never a predecessor. */
  readonly previous: number;
  /** A chain is a totally ordered sequence: the accesses of one process, or a single indeterminate write. */
  readonly chain: number;
  /** The position in the chain. */
  readonly place: number;
}

export interface Accesses {
  readonly accesses: readonly Access[];
  readonly chains: number;
  readonly keys: readonly (string | number | undefined)[];
}

const READS: ReadonlySet<string> = new Set(['read', 'get']);
const WRITES: ReadonlySet<string> = new Set(['write', 'put']);

/**
 * Extracts the reads and writes of a history. Skips failed operations, reads with an unknown result, and indeterminate
 * writes that were never read, because those may not have taken effect.
 *
 * @throws TROUPE_ACCESS_UNKNOWN, TROUPE_WRITES_NOT_DISTINCT
 */
export function accessesOf(history: History<Call>, initial: unknown): Accesses {
  const writers = distinctWrites(history, initial);
  const seen = new Set<Operation>();
  for (const { input, outcome, output } of history.operations) {
    if (outcome !== 'ok' || !READS.has(input.f)) continue;
    const writer = writers.get(nameOf(input.key, output));
    if (writer !== undefined) seen.add(writer);
  }
  const taken = history.operations.filter((operation) => {
    const { input, outcome, output } = operation;
    if (outcome === 'ok') return WRITES.has(input.f) || output !== undefined;
    return outcome === 'info' && seen.has(operation);
  });
  const numbers = new Map(taken.map((operation, number) => [operation, number]));
  const keys = new Map<string | number | undefined, number>();
  const ends = new Map<string | number, { chain: number; last: number; length: number }>();
  let chains = 0;
  const accesses = taken.map((operation, number): Access => {
    const { process, input, output, outcome } = operation;
    const isWrite = WRITES.has(input.f);
    const value = isWrite ? (input.value ?? null) : output;
    const writer = writers.get(nameOf(input.key, value));
    const source = writer === undefined ? undefined : numbers.get(writer);
    const from = isWrite || equals(value, initial) ? INITIAL : (source ?? THIN_AIR);
    if (!keys.has(input.key)) keys.set(input.key, keys.size);
    const key = keys.get(input.key)!;
    let end = ends.get(process);
    if (outcome === 'info') {
      return { operation, key, isWrite, value, from, previous: end?.last ?? -1, chain: chains++, place: 0 };
    }
    if (end === undefined) ends.set(process, (end = { chain: chains++, last: -1, length: 0 }));
    const access = { operation, key, isWrite, value, from, previous: end.last, chain: end.chain, place: end.length++ };
    end.last = number;
    return access;
  });
  return { accesses, chains, keys: [...keys.keys()] };
}

/**
 * Indexes writes by key and value. Includes failed writes, so that a read of one is not attributed to another write.
 */
function distinctWrites({ operations }: History<Call>, initial: unknown): Map<string, Operation<Call>> {
  const writers = new Map<string, Operation<Call>>();
  for (const operation of operations) {
    const { f, key, value } = knownCall(operation);
    if (READS.has(f)) continue;
    const name = nameOf(key, value);
    const earlier = writers.get(name);
    if (earlier !== undefined || name === nameOf(key, initial)) {
      const other = earlier === undefined ? 'the initial value' : `operation ${earlier.index}`;
      throw new TroupeError(
        'TROUPE_WRITES_NOT_DISTINCT',
        `Operation ${operation.index} writes ${toJson(value)}, the same as ${other}. Make the workload write distinct values, for example from a counter.`,
        {
          data: {
            operation: operation.index,
            ...(earlier === undefined ? {} : { earlier: earlier.index }),
            key,
            value,
          },
        },
      );
    }
    writers.set(name, operation);
  }
  return writers;
}

/** Validates the operation, because a history read from a file can contain anything. */
function knownCall({ index, input }: Operation<Call>): Call {
  const { f, key } = (input ?? {}) as Partial<Record<keyof Call, unknown>>;
  const isKnown = typeof f === 'string' && (READS.has(f) || WRITES.has(f));
  if (isKnown && (key === undefined || typeof key === 'string' || typeof key === 'number')) return input;
  throw new TroupeError(
    'TROUPE_ACCESS_UNKNOWN',
    `Operation ${index} is not a read, get, write or put of a key: ${toJson(input)}. Check this history against a model instead.`,
    { data: { operation: index } },
  );
}

/** Treats -0 as 0, as the models and JSON do. */
function nameOf(key: string | number | undefined, value: unknown): string {
  return fingerprint([key ?? null, value === 0 ? 0 : (value ?? null)]);
}

/** Formats an access, for example `c1 wrote 3 to x (operation 5)`. */
export function describeAccess({ operation, isWrite, value }: Access): string {
  const { process, input, index } = operation;
  const key = input.key === undefined ? 'the register' : String(input.key);
  const what = isWrite ? `wrote ${toJson(value)} to ${key}` : `read ${toJson(value)} from ${key}`;
  return `${process} ${what} (operation ${index})`;
}
