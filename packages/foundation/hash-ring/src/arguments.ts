/** Validation shared by the hashing schemes. */
import { TroupeError } from '@troupe/protocol';

export function invalidArgument(expected: string, got: unknown): TroupeError {
  const type = got === null ? 'null' : typeof got;
  const shown = type === 'string' ? `'${String(got).slice(0, 64)}'` : type === 'number' ? String(got) : type;
  return new TroupeError('TROUPE_RING_ARGUMENT', `Expected ${expected}, got ${shown}.`, { data: { expected } });
}

export function checkKey(key: string): void {
  if (typeof key !== 'string') throw invalidArgument('a key that is a string', key);
}

export function checkCount(name: string, count: number): void {
  if (!Number.isSafeInteger(count) || count < 1) throw invalidArgument(`${name} to be a positive integer`, count);
}

export function noMembers(): TroupeError {
  return new TroupeError('TROUPE_RING_EMPTY', 'Cannot look up a key: there are no members. Add a member first.');
}
