/**
 * Checks for the fields of control messages and for their replies. They come from another node, and invalid data would
 * otherwise end up in this node's tables or cause errors later.
 */

import { isRef } from '../send/ref.ts';
import { isAddress, isCount } from './wire.ts';

/** `from` is the sending node. */
export type Check = (value: unknown, from: number) => boolean;
export type Fields = readonly (readonly [field: string, check: Check])[];

export const text: Check = (value) => typeof value === 'string';
export const flag: Check = (value) => typeof value === 'boolean';
export const object: Check = (value) => typeof value === 'object' && value !== null;
export const measure: Check = (value) => typeof value === 'number' && value >= 0;
export const pair: Check = (value) => Array.isArray(value) && value.length === 2 && value.every(isCount);
/** A ref to an actor on the sending node. A node cannot speak for the actors of another. */
export const ownRef: Check = (value, from) => isRef(value) && value.nodeIndex === from;
export const oneOf = (...values: readonly unknown[]): Check => {
  const known = new Set(values);
  return (value) => known.has(value);
};
export const optional =
  (check: Check): Check =>
  (value, from) =>
    value === undefined || check(value, from);
export const either =
  (a: Check, b: Check): Check =>
  (value, from) =>
    a(value, from) || b(value, from);
export const listOf =
  (check: Check): Check =>
  (value, from) =>
    Array.isArray(value) && value.every((item) => check(item, from));
export const record =
  (fields: Fields): Check =>
  (value, from) =>
    object(value, from) && firstWrong(value as Readonly<Record<string, unknown>>, fields, from) === undefined;

export const reason = record([['kind', oneOf('normal', 'shutdown', 'error', 'killed')]]);
const backoff = record([
  ['min', measure],
  ['max', measure],
  ['factor', measure],
  ['jitter', measure],
]);
export const policy = record([
  ['restart', oneOf('permanent', 'transient', 'temporary')],
  ['shutdown', either(measure, oneOf('infinity', 'kill'))],
  ['significant', flag],
  ['backoff', backoff],
]);
/** Slow operations must be sent as requests, because only requests are counted against a limit. */
export const asked = [['request', isCount]] as const;

/** Returns the name of the first invalid field. */
export function firstWrong(value: Readonly<Record<string, unknown>>, fields: Fields, from: number): string | undefined {
  for (const [field, check] of fields) if (!check(value[field], from)) return field;
  return undefined;
}

/** The most callers accepted in an ask's chain. The farthest are dropped. */
const CHAIN_MAX = 1_024;

/** Validates the chain of callers sent with an ask. Returns an empty chain if it is malformed. */
export function chainFrom(extra: unknown): readonly (readonly [node: number, id: number])[] {
  if (!Array.isArray(extra)) return [];
  const chain = extra.length > CHAIN_MAX ? extra.slice(0, CHAIN_MAX) : extra;
  return chain.every(isAddress) ? chain : [];
}
