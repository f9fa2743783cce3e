/**
 * Hashes the results of commands. It runs for every command, so the common values come first.
 *
 * The hash ignores what a snapshot may change without harm: the order of keys and entries, which objects are shared, and
 * fields that are undefined. Raise the format of `ReplayCheck` with every change to it.
 */
import { instanceParts, isInstance } from '@troupe/protocol';
import { isLongAndSparse, isRecord } from '@troupe/protocol/internal';
import { decoded, EncodedValue, hooksOf } from '@troupe/state-machine/internal';
import { hashOf, mix } from './state-digest.ts';

const Seed = { List: 11, Unordered: 12, Error: 13, Null: 14 } as const;
const SHORT_TEXT_MAX = 128;
const FNV_PRIME = 0x01000193;

/** @internal Returns the function that hashes the results of a machine. */
export const resultHasherOf = (machine: object): ((result: unknown) => number) =>
  hooksOf(machine).hashResult ?? keptResultHashOf;

/** The bytes of an encoded result show which objects are shared. */
const keptResultHashOf = (result: unknown): number =>
  result instanceof EncodedValue ? resultHashOf(decoded(result), new Map()) : resultHashOf(result);

/** @internal @param known needed for a value that may have cycles or shared objects */
export function resultHashOf(value: unknown, known?: Map<object, number>): number {
  if (typeof value === 'number' && (value | 0) === value) return value;
  if (typeof value === 'string') return textHashOf(value);
  if (value === undefined || value === null) return mix(Seed.Null, value === null ? 1 : 0);
  if (typeof value !== 'object') return hashOf(value);
  if (known === undefined) return objectHashOf(value, known);
  let hash = known.get(value);
  if (hash === undefined) {
    // A cycle ends at this value.
    known.set(value, 0);
    hash = objectHashOf(value, known);
    known.set(value, hash);
  }
  return hash;
}

function objectHashOf(value: object, known: Map<object, number> | undefined): number {
  let hash = 0;
  if (Array.isArray(value) && (known === undefined || !isLongAndSparse(value))) {
    for (const item of value) hash = mix(hash + 1, resultHashOf(item, known));
    return mix(Seed.List, hash);
  }
  if (isRecord(value) || Array.isArray(value)) {
    const fields = value as Record<string, unknown>;
    for (const key in fields)
      if (fields[key] !== undefined) hash = (hash + mix(textHashOf(key), resultHashOf(fields[key], known))) | 0;
  } else if (value instanceof Map || value instanceof Set) {
    for (const [key, item] of value.entries())
      hash = (hash + mix(resultHashOf(key, known), resultHashOf(item, known))) | 0;
  } else if (value instanceof Error) {
    // The message changes with a minifier, and with the version of Node.js.
    return Seed.Error;
  } else return isInstance(value) ? resultHashOf(instanceParts(value).data, known) : hashOf(value);
  return mix(Seed.Unordered, hash);
}

function textHashOf(text: string): number {
  if (text.length > SHORT_TEXT_MAX) return hashOf(text);
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), FNV_PRIME);
  return hash;
}
