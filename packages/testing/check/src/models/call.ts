/** Functions shared by the built-in models, whose inputs are `Call`s. */
import { fingerprint } from '@troupe/protocol';
import type { Call } from '../history/history.ts';
import { toJson } from '../show/json.ts';

/** Operations without a key all apply to the same object. */
export const keyOf = ({ key }: Call): string | number => key ?? '';

/** Formats a call. Omits the key, because reports group by object, and omits an output that adds no information. */
export function describeCall({ f, value = null }: Call, output: unknown): string {
  const argument = value === null ? '' : toJson(value);
  const matchesOutput =
    output === undefined || (value !== null && (output === null || toJson(output) === toJson(value)));
  return `${f}(${argument})${matchesOutput ? '' : ` → ${toJson(output)}`}`;
}

/** Compares primitives strictly and data structurally. Treats -0 as 0, because reports cannot distinguish them. */
export function equals(a: unknown, b: unknown): boolean {
  if (a === b || Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b))
    return Array.isArray(a) && Array.isArray(b) && a.length === b.length && a.every((part, i) => equals(part, b[i]));
  // Maps, sets and buffers cannot be compared by their own keys.
  if (!isRecord(a) || !isRecord(b)) return fingerprint(a) === fingerprint(b);
  const keys = Object.keys(a);
  return (
    keys.length === Object.keys(b).length &&
    keys.every((key) => Object.hasOwn(b, key) && equals(a[key as keyof typeof a], b[key as keyof typeof b]))
  );
}

export function isRecord(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}
