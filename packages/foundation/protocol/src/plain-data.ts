/**
 * Cloning and fingerprinting of plain data, which is what a core's state, events and effects consist of.
 *
 * Plain data means primitives, arrays, plain objects, Maps, Sets, ArrayBuffers, typed arrays and instances of classes
 * that were registered with a codec. It has no cycles, functions or symbols. These are simple implementations for tests
 * and tools. A host may have faster ones.
 */
import { TroupeError } from './error.ts';
import { instanceFrom, instanceParts, isInstance } from './instances.ts';
import { truncate } from './preview.ts';
import { localPrototypeOf } from './realms.ts';

/** The maximum nesting depth of plain data. Deeper data is assumed to contain a cycle. */
export const PLAIN_DEPTH_MAX = 200;
/** The number of path segments shown in an error message. The path into a cycle is long and repetitive. */
const PATH_SHOWN_MAX = 10;

/** The keys that lead from the root to a value. Its length is the value's depth. */
type Path = (string | number)[];
type View = ArrayBufferView & ArrayLike<number | bigint>;

/** This method works on every kind of typed array. */
const copyOf = Uint8Array.prototype.slice;

/**
 * Returns a deep copy of plain data that shares no objects with the original.
 *
 * @throws TROUPE_NOT_PLAIN_DATA with the path to the first part that is not plain data.
 */
export function clonePlain<T>(value: T): T {
  return clone(value, []) as T;
}

/**
 * Returns a canonical string for plain data. Two values have the same fingerprint exactly when they are deeply equal,
 * ignoring the order of object keys and of Map and Set entries.
 *
 * @throws TROUPE_NOT_PLAIN_DATA with the path to the first part that is not plain data.
 */
export function fingerprint(value: unknown): string {
  return print(value, []);
}

function clone(value: unknown, path: Path): unknown {
  if (typeof value !== 'object' || value === null) return primitive(value, path);
  const kind = kindOf(value, path);
  const child = (part: unknown, at: string | number) => {
    path.push(at);
    const copy = clone(part, path);
    path.pop();
    return copy;
  };
  switch (kind) {
    case 'array':
      return (value as unknown[]).map(child);
    case 'buffer':
      return (value as ArrayBuffer).slice(0);
    case 'view':
      // `Buffer.prototype.slice` would share memory with the original.
      return copyOf.call(value as Uint8Array);
    case 'map':
      return new Map([...(value as Map<unknown, unknown>)].map(([key, part], i) => [child(key, i), child(part, i)]));
    case 'set':
      return new Set([...(value as Set<unknown>)].map(child));
    case 'instance': {
      const { name, data } = instanceParts(value);
      return instanceFrom({ name, data: child(data, name) });
    }
    case 'record':
      return Object.fromEntries(Object.entries(value).map(([key, part]) => [key, child(part, key)]));
  }
}

function print(value: unknown, path: Path): string {
  if (typeof value !== 'object' || value === null) return printPrimitive(primitive(value, path));
  const kind = kindOf(value, path);
  const child = (part: unknown, at: string | number) => {
    path.push(at);
    const text = print(part, path);
    path.pop();
    return text;
  };
  switch (kind) {
    case 'array':
      return `[${Array.from(value as unknown[], child).join(',')}]`;
    case 'buffer':
      return `ArrayBuffer(${new Uint8Array(value as ArrayBuffer).join(',')})`;
    case 'view':
      // Use the tag rather than the class name, because a stored Buffer is read back as a Uint8Array.
      return `${(value as Uint8Array)[Symbol.toStringTag]}(${Array.from(value as View).join(',')})`;
    case 'map':
      return `Map{${[...(value as Map<unknown, unknown>)].map(([key, part], i) => `${child(key, i)}:${child(part, i)}`).sort()}}`;
    case 'set':
      return `Set{${[...(value as Set<unknown>)].map(child).sort()}}`;
    case 'instance': {
      const { name, data } = instanceParts(value);
      return `new ${JSON.stringify(name)}(${child(data, name)})`;
    }
    case 'record':
      return `{${Object.entries(value)
        .map(([key, part]) => `${JSON.stringify(key)}:${child(part, key)}`)
        .sort()}}`;
  }
}

function printPrimitive(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'bigint') return `${value}n`;
  return Object.is(value, -0) ? '-0' : String(value);
}

function primitive(value: unknown, path: Readonly<Path>): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') throw notPlain(path, typeof value);
  return value;
}

function kindOf(
  value: object,
  path: Readonly<Path>,
): 'array' | 'buffer' | 'view' | 'map' | 'set' | 'instance' | 'record' {
  if (path.length > PLAIN_DEPTH_MAX) throw notPlain(path, 'a cycle, or data too deep');
  if (Array.isArray(value)) return 'array';
  const prototype = localPrototypeOf(value);
  if (prototype === Object.prototype || prototype === null) return 'record';
  if (prototype === Map.prototype) return 'map';
  if (prototype === Set.prototype) return 'set';
  if (prototype === ArrayBuffer.prototype) return 'buffer';
  if (ArrayBuffer.isView(value) && 'slice' in value) return 'view';
  if (isInstance(value)) return 'instance';
  throw notPlain(path, `an instance of ${prototype.constructor?.name}`);
}

function notPlain(path: Readonly<Path>, got: string): TroupeError {
  const shown =
    path
      .slice(0, PATH_SHOWN_MAX)
      .map((key) => truncate(`${key}`))
      .join('.') + (path.length > PATH_SHOWN_MAX ? '…' : '');
  const at = path.length === 0 ? 'the value itself' : shown;
  return new TroupeError(
    'TROUPE_NOT_PLAIN_DATA',
    `Only plain data is allowed, got ${got} at ${at}. Use primitives, arrays, plain objects, Maps, Sets or binary data.`,
    {
      data: { path: [...path], got },
    },
  );
}
