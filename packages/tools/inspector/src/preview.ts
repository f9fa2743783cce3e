/**
 * Makes a bounded JSON copy of a value of the application, without its secrets. The copy calls no getter and no proxy.
 * Bytes and class instances appear only by size and name, because keys and connections have those forms.
 */

import { types } from 'node:util';
import { isRef } from '@troupe/actors';
import type { Params, Shown } from './answers.ts';
import { firstKeys } from './first-keys.ts';

const LIMITS = { depth: 8, entries: 100, text: 1_000, values: 1_000, characters: 50_000 } as const;
/** The budget of a payload in a list. */
export const PAYLOAD_VALUES_MAX = 40;
const REDACTED = '[redacted]';
const SECRET_WORD =
  'passw(?:or)?d|passphrase|secret|token|credential|authorization|cookie|(?:private|api|access|signing|encryption).?key|pwd|jwt';
const SECRET_NAME = new RegExp(`${SECRET_WORD}|(?:^|[_-])pass$`, 'i');
/** `password=…` in a query or a connection string, and `"password": "…"` in JSON. */
const SECRET_SETTING = new RegExp(
  String.raw`((?:${SECRET_WORD})[\w-]{0,32}(?:=|": ?(?=")))(?:"(?:\\.|[^"\\])*"?|'[^']*'?|[^\s&;]+)`,
  'gi',
);
const HTTP_CREDENTIALS = /\b(Bearer|[Aa]uthorization: Basic) [\w.~+/=-]{8,}/g;
const URL_CREDENTIALS = /:\/\/[^\s/]{1,512}@/g;
const PRIVATE_KEY = /-----BEGIN [A-Z ]{0,32}PRIVATE KEY-----.*/s;

/** Shortens a text, and removes private keys in PEM form and the credentials in URLs, settings and headers. */
export function cleanText(text: string): string {
  const clean = text
    .slice(0, 2 * LIMITS.text)
    .replace(URL_CREDENTIALS, `://${REDACTED}@`)
    .replace(PRIVATE_KEY, REDACTED)
    .replace(HTTP_CREDENTIALS, `$1 ${REDACTED}`)
    .replace(SECRET_SETTING, `$1${REDACTED}`);
  return clean.length > LIMITS.text ? `${clean.slice(0, LIMITS.text)}…` : clean;
}

/**
 * Returns the copy of a value that may be a copy already, such as the result of `redact`. Its limits leave space for
 * the notes on omitted entries in the first copy.
 */
export function preview(value: unknown): unknown {
  return new Copier(LIMITS.values + LIMITS.entries, LIMITS.entries + 1).copy(value, []);
}

/** Returns the copies of labelled values that share one budget, or only their labels if the request hides state. */
export function shown(params: Params, values: readonly (readonly [string, unknown])[], budget?: number): Shown[] {
  const copier = new Copier(budget ?? LIMITS.values, LIMITS.entries);
  return values.map(([label, value]) => (params['state'] ? { label, value: copier.copy(value, []) } : { label }));
}

class Copier {
  readonly #entries: number;
  #values: number;
  #characters: number;

  constructor(values: number, entries: number) {
    this.#entries = entries;
    this.#values = values;
    this.#characters = (LIMITS.characters * values) / LIMITS.values;
  }

  get #isFull(): boolean {
    return this.#values <= 0 || this.#characters <= 0;
  }

  copy(value: unknown, path: readonly object[]): unknown {
    if (this.#isFull) return '…';
    this.#values--;
    if (typeof value === 'string') return this.#text(value);
    if (value === null || typeof value === 'boolean' || Number.isFinite(value)) return value;
    if (typeof value === 'function') return '[function]';
    if (typeof value !== 'object') return this.#text(`[${String(value)}${typeof value === 'bigint' ? 'n' : ''}]`);
    if (types.isProxy(value)) return '[proxy]';
    if (isRef(value)) return this.#text(`[Ref ${value}]`);
    if (ArrayBuffer.isView(value) || types.isAnyArrayBuffer(value)) return `[${value.byteLength} bytes]`;
    if (types.isDate(value)) return value.toJSON();
    if (path.includes(value)) return '[circular]';
    if (path.length >= LIMITS.depth) return '…';
    const inner = [...path, value];
    if (Array.isArray(value)) return this.#list(value, value.length, inner);
    if (types.isSet(value)) return this.#list(value, value.size, inner);
    if (types.isMap(value)) return this.#record(value, value.size, inner);
    const prototype = Object.getPrototypeOf(value);
    if (prototype !== null && prototype !== Object.prototype) return this.#text(`[${prototype.constructor?.name}]`);
    // A JSON Web Key has its secret in `d` or `k`.
    if ('kty' in value && ('d' in value || 'k' in value)) return REDACTED;
    // A core that is stacked on PBFT holds its identities.
    if ('signing' in value && 'agreement' in value) return REDACTED;
    const { keys, size } = firstKeys(value, this.#entries + 1);
    const entries = keys.flatMap((key): [string, unknown][] => {
      const property = Object.getOwnPropertyDescriptor(value, key);
      return property === undefined ? [] : [[key, 'value' in property ? property.value : '[getter]']];
    });
    return this.#record(entries, size - (keys.length - entries.length), inner);
  }

  #list(items: Iterable<unknown>, size: number, path: readonly object[]): unknown[] {
    const list: unknown[] = [];
    for (const item of items) {
      if (list.length === this.#entries || this.#isFull) return [...list, `… ${size - list.length} more`];
      list.push(this.copy(item, path));
    }
    return list;
  }

  #record(entries: Iterable<readonly [unknown, unknown]>, size: number, path: readonly object[]): object {
    const fields: [string, unknown][] = [];
    for (const [key, value] of entries) {
      if (fields.length === this.#entries || this.#isFull) break;
      const name = typeof key === 'string' ? this.#text(key) : JSON.stringify(this.copy(key, path));
      fields.push([name, SECRET_NAME.test(name) ? REDACTED : this.copy(value, path)]);
    }
    if (fields.length < size) fields.push(['…', `${size - fields.length} more`]);
    return Object.fromEntries(fields);
  }

  #text(text: string): string {
    const clean = cleanText(text);
    this.#characters -= clean.length;
    return clean;
  }
}
