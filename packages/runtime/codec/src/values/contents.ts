/**
 * Describes an object by what a message carries of it. The equality of values and the digest of a state both read
 * objects through this description, so they agree.
 */

import { instanceParts, isPlaceholder } from '@troupe/protocol';
import { localPrototypeOf } from '@troupe/protocol/internal';
import { takeErrorApart } from './error-parts.ts';
import type { ReferenceHook } from './inspector.ts';
import { className, Kind } from './kinds.ts';
import { Moved, Shared } from './marks.ts';
import { Refusal } from './refusal.ts';
import { elementsOf, ValueRules } from './rules.ts';

/** Identifies references, such as actor refs. Two references are equal if their data is. */
export type ReferenceIdentity = Pick<ReferenceHook, 'is' | 'encode'>;

type Entry = readonly [key: unknown, part: unknown];

/** Two objects are equal if their labels and bytes are the same, and their entries are equal in some order. */
export interface Contents {
  /** The class of the object, and any contents that are not entries. */
  readonly label: string;
  readonly bytes?: Uint8Array;
  /** No key occurs twice. Only the keys of a Map or a Set can be objects. */
  readonly entries: Iterable<Entry>;
  /** Set if a message cannot carry the object. Its entries are then its enumerable properties. */
  readonly isUnsendable?: true;
  /** Set if merely using the object may change its entries, as a cache in an instance does. */
  readonly mayCache?: true;
}

/** Visiting the holes of a longer array could take minutes. */
const VISITED_LENGTH_MAX = 2 ** 24;
const NONE: readonly Entry[] = [];
const INSPECTOR = { isProxy: isPlaceholder } as const;

/** Returns the `Contents` of objects. */
export class ContentsReader {
  private readonly rules: ValueRules;

  constructor(references?: ReferenceIdentity) {
    const hook = references && {
      is: (value: object) => references.is(value),
      encode: (value: object) => references.encode(value),
    };
    this.rules = new ValueRules(INSPECTOR, hook as ReferenceHook | undefined);
    this.rules.sharesMemory = true;
  }

  /** `value` must have passed through `unmarked`. @throws Any error of a getter, or of a class's `encode` function. */
  of(value: object): Contents {
    switch (this.kindOf(value)) {
      case Kind.Plain:
        return { label: 'Object', entries: Object.entries(value) };
      case Kind.NullPrototype:
        return { label: 'null', entries: Object.entries(value) };
      case Kind.Array:
        return { label: `Array ${(value as unknown[]).length}`, entries: elementEntries(value as unknown[]) };
      case Kind.Map:
        return { label: 'Map', entries: value as Map<unknown, unknown> };
      case Kind.Set:
        return { label: 'Set', entries: (value as Set<unknown>).values().map((member) => [member, true]) };
      case Kind.Date:
        return { label: `Date ${(value as Date).getTime()}`, entries: NONE };
      case Kind.RegExp:
        return { label: `RegExp ${value}`, entries: [['lastIndex', (value as RegExp).lastIndex]], mayCache: true };
      case Kind.ArrayBuffer:
      case Kind.SharedMemory:
      case Kind.View:
      case Kind.NodeBuffer:
        return { label: className(localPrototypeOf(value)), bytes: bytesOf(value as ArrayBuffer), entries: NONE };
      case Kind.Instance: {
        const { name, data } = instanceParts(value);
        return { label: `instance ${name}`, entries: [['data', data]], mayCache: true };
      }
      case Kind.Reference:
        return { label: 'reference', entries: [['data', this.rules.references?.encode(value)]] };
      case Kind.Error:
        return this.ofError(value as Error);
      default:
        return {
          label: `class ${className(localPrototypeOf(value))}`,
          entries: Object.entries(value),
          isUnsendable: true,
        };
    }
  }

  private kindOf(value: object): Kind | undefined {
    try {
      return this.rules.kindOf(value);
    } catch (thrown) {
      if (thrown instanceof Refusal) return undefined;
      throw thrown;
    }
  }

  /** The stack is left out, because it tells where the error was created and not what it reports. */
  private ofError(error: Error): Contents {
    const { registered, className: own, base, name, message, properties } = takeErrorApart(error, this.rules);
    // Every DOMException arrives as a direct instance.
    const type = base === 'DOMException' ? base : registered?.isExact === true ? registered.name : own;
    return {
      label: `Error ${JSON.stringify([type, base, name, message])}`,
      entries: properties.filter(({ key }) => key !== 'stack').map(({ key, value }) => [key, value]),
    };
  }
}

/** Returns the value that arrives in place of the result of `share` or `move`. Any other value is returned as it is. */
export function unmarked(value: unknown): unknown {
  if (value instanceof Shared) return unmarked(value.value);
  return value instanceof Moved ? (value.view ?? value.buffer) : value;
}

function elementEntries(array: readonly unknown[]): Iterable<Entry> {
  if (array.length > VISITED_LENGTH_MAX) return elementsOf(array).map((key) => [Number(key), array[Number(key)]]);
  return array.includes(undefined) ? array.entries().filter(([index]) => index in array) : array.entries();
}

function bytesOf(value: ArrayBufferLike | ArrayBufferView): Uint8Array {
  if (!ArrayBuffer.isView(value)) return new Uint8Array(value.byteLength === 0 ? new ArrayBuffer(0) : value);
  if (value.byteLength === 0) return new Uint8Array();
  const { buffer, byteOffset, byteLength } = withOneNaN(value as Float64Array);
  return new Uint8Array(buffer, byteOffset, byteLength);
}

/** The bits of a NaN depend on the CPU, and on how V8 has compiled the code that computed it. */
function withOneNaN(view: Float64Array): Float64Array {
  const hasNaN = view[Symbol.toStringTag]?.startsWith('Float') && view.includes(Number.NaN);
  if (!hasNaN) return view;
  const copy = view.slice();
  for (let index = 0; index < copy.length; index++)
    if (Number.isNaN(copy[index])) copy.fill(Number.NaN, index, index + 1);
  return copy;
}
