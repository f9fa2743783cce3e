/**
 * Chooses the fields of an error that are sent. Libraries attach functions, sockets and clients to their errors, and
 * rejecting such an error would hide the failure that it reports. Those parts are left out and listed in `unsent`.
 *
 * The data next to such a part is often a client's configuration. An object that loses a part therefore also loses its
 * HTTP requests and credentials. Other objects, such as the body of a response, are sent whole.
 */

import { localPrototypeOf } from '@troupe/protocol/internal';
import { findUnsendable } from './find-unsendable.ts';
import { Refusal } from './refusal.ts';
import type { ValueRules } from './rules.ts';
import { formatPath, type PathStep, shorten, shortenPath } from './value-path.ts';

export interface ErrorField {
  readonly key: string;
  readonly enumerable: boolean;
  readonly value: unknown;
}

/** The keys under which HTTP clients keep a request or its options. */
const REQUEST_KEY = /^_?(?:config|options|opts|req|request|requestOptions)$/;
const REQUEST_FIELDS = ['headers', 'auth', 'url', 'baseURL'];
/** What is sent of a response object of got, ky or `fetch`. Its URL may contain a credential. */
const RESPONSE_FIELDS = ['status', 'statusCode', 'statusText', 'statusMessage', 'ok', 'headers', 'body'];
const CREDENTIAL_KEY = /^auth$|authorization$|cookie$|password$|secret|^credentials$|api[-_]?key$|token$/i;
/** Below this depth, an object with an unsendable part is left out whole. */
const LEVELS_MAX = 4;
/** The number of omissions that `unsent` lists. */
const NOTES_MAX = 8;

const OMITTED: unique symbol = Symbol('omitted');
/** Takes the place of the value of a getter that throws. */
const UNREADABLE = new Refusal('an accessor that throws', '');

/** Returns the sendable part of the fields with these keys, followed by `unsent` if anything is left out. */
export function sendableFields(error: Error, keys: readonly (string | symbol)[], rules: ValueRules): ErrorField[] {
  const filter = new FieldFilter(rules);
  const all = filter.read(error, keys, []);
  if (filter.notes.length === 0 && all.every((field) => filter.isSentWhole(field))) return all;
  const kept = filter.keep(all, []);
  const earlier = kept.find(({ key }) => key === 'unsent');
  // An error that is sent on already has a note. Any other `unsent` is the application's own field.
  if (filter.notes.length === 0 || earlier !== undefined) return kept;
  return [...kept, { key: 'unsent', enumerable: true, value: filter.notes.join(' ') }];
}

/** Returns the value of a property, or an unsendable stand-in if its getter throws. */
export function readField(owner: object, key: string): unknown {
  try {
    return Reflect.get(owner, key);
  } catch {
    return UNREADABLE;
  }
}

class FieldFilter {
  readonly notes: string[] = [];
  private readonly rules: ValueRules;
  /** The partial copy of each object, which keeps cycles and repeated objects. */
  private copies: Map<object, object> | undefined = undefined;

  constructor(rules: ValueRules) {
    this.rules = rules;
  }

  read(owner: object, keys: readonly (string | symbol)[], path: readonly PathStep[]): ErrorField[] {
    const fields: ErrorField[] = [];
    for (const key of keys) {
      const enumerable = Object.prototype.propertyIsEnumerable.call(owner, key);
      if (typeof key === 'string') fields.push({ key, enumerable, value: readField(owner, key) });
      else if (enumerable) this.omit(path, `the symbol key ${shorten(String(key))}`);
    }
    return fields;
  }

  isSentWhole({ key, value }: ErrorField): boolean {
    if (typeof value === 'string' || typeof value === 'number') return true;
    if (findUnsendable(value, this.rules) !== undefined) return false;
    if (!REQUEST_KEY.test(key) || !this.isOpen(value) || !isRequest(value)) return true;
    return !this.hasCredentials(value) && !this.hasCredentials(readField(value, 'headers'));
  }

  keep(fields: readonly ErrorField[], path: readonly PathStep[]): ErrorField[] {
    return fields
      .map((field) => ({ ...field, value: this.part(field, [...path, field.key]) }))
      .filter(({ value }) => value !== OMITTED);
  }

  private part({ key, value }: ErrorField, path: readonly PathStep[]): unknown {
    if (value === UNREADABLE) return this.omit(path, UNREADABLE.got);
    // The error's own `token` is more likely a parser's than a credential.
    if (CREDENTIAL_KEY.test(key) && (path.length > 1 || key !== 'token')) return this.omit(path, 'a credential');
    const known = this.copies?.get(value as object);
    if (known !== undefined) return known;
    const problem = findUnsendable(value, this.rules);
    const part = this.isOpen(value) ? this.reduced(key, value, problem !== undefined, path) : undefined;
    return part ?? (problem === undefined ? value : this.omit(path, problem));
  }

  /** Returns what is sent of an object, or `undefined` if it is either sent or left out whole. */
  private reduced(key: string, value: object, isUnsendable: boolean, path: readonly PathStep[]): unknown {
    if (REQUEST_KEY.test(key) && (isUnsendable || isRequest(value) || this.hasCredentials(value)))
      return this.omit(path, 'a request or its options');
    if (key === 'headers' && (isUnsendable || this.hasCredentials(value))) return this.copy(headerFields(value), path);
    if (!isUnsendable || path.length > LEVELS_MAX) return undefined;
    if (isClassless(value)) return this.copy(value, path);
    if (key !== 'response' || !isResponse(value)) return undefined;
    const fields = RESPONSE_FIELDS.filter((field) => field in value).map((field) => [field, readField(value, field)]);
    this.omit(path, 'a response, of which only the status, headers and body are sent');
    return this.copy(Object.fromEntries(fields), path);
  }

  private copy(value: object, path: readonly PathStep[]): object {
    const isList = Array.isArray(value);
    const copy = isList ? [] : {};
    (this.copies ??= new Map()).set(value, copy);
    const fields = this.read(value, Reflect.ownKeys(value), path).filter(({ enumerable }) => enumerable);
    for (const { key, value: part } of this.keep(fields, path)) {
      if (isList && !/^(?:0|[1-9]\d*)$/.test(key)) this.omit([...path, key], 'a property added to an array');
      else Object.defineProperty(copy, key, { value: part, enumerable: true, writable: true, configurable: true });
    }
    return copy;
  }

  /** Whether a value is an object whose keys can be listed cheaply and without running a proxy's traps. */
  private isOpen(value: unknown): value is object {
    if (typeof value !== 'object' || value === null) return false;
    return !this.rules.inspector.isProxy(value) && !ArrayBuffer.isView(value);
  }

  private hasCredentials(value: unknown): boolean {
    return this.isOpen(value) && Object.keys(headerFields(value)).some((key) => CREDENTIAL_KEY.test(key));
  }

  private omit(path: readonly PathStep[], got: string): typeof OMITTED {
    if (this.notes.length < NOTES_MAX)
      this.notes.push(`Left out ${shortenPath(formatPath('error', path))}, got ${got}.`);
    return OMITTED;
  }
}

const isResponse = (value: object): boolean =>
  ['status', 'statusCode'].some((key) => typeof readField(value, key) === 'number');
const isRequest = (value: object): boolean => REQUEST_FIELDS.some((key) => Object.hasOwn(value, key));

/** Returns the entries of a `Headers` or a `Map` as an object. Other kinds of headers have them as properties. */
function headerFields(value: object): object {
  const tag = Object.prototype.toString.call(value);
  return tag === '[object Headers]' || tag === '[object Map]'
    ? Object.fromEntries(value as Map<string, unknown>)
    : value;
}

/** Whether an object belongs to no class. That includes the `_zod` field, which zod's `instanceof` reads. */
function isClassless(value: object): boolean {
  const prototype = localPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype || prototype === Array.prototype) return true;
  return !Object.hasOwn(prototype, 'constructor') && localPrototypeOf(prototype) === Object.prototype;
}
