/** Writes stored values as JSON. A value that JSON lacks becomes `{ "$type": …, "value": … }`, so that none is lost. */

import { instanceParts, isInstance } from '@troupe/protocol';

const tagged = ($type: string, value?: unknown): object => ({ $type, value });

/** Object properties that are undefined are left out, as in `JSON.stringify`. */
export const toJson = (value: unknown): string => JSON.stringify(plain(value, new Set()));

function plain(value: unknown, ancestors: Set<object>): unknown {
  if (value === undefined) return tagged('undefined');
  if (typeof value === 'bigint') return tagged('bigint', String(value));
  if (typeof value === 'number' && !Number.isFinite(value)) return tagged('number', String(value));
  if (typeof value !== 'object' || value === null) return value;
  if (ancestors.has(value)) return tagged('cycle');
  ancestors.add(value);
  const result = plainObject(value, (each) => plain(each, ancestors));
  ancestors.delete(value);
  return result;
}

function plainObject(value: object, convert: (each: unknown) => unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, convert);
  if (isInstance(value)) {
    const { name, data } = instanceParts(value);
    // The standard classes, such as URL and Headers, have this prefix.
    if (name.startsWith('troupe:')) return tagged(name.slice('troupe:'.length), convert(data));
    return { $type: 'instance', registeredName: name, value: convert(data) };
  }
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (value instanceof Map || value instanceof Set) return tagged(type, Array.from<unknown, unknown>(value, convert));
  if (value instanceof Date) return tagged(type, value.toJSON());
  if (value instanceof RegExp) return tagged(type, String(value));
  if (value instanceof ArrayBuffer) return tagged(type, Buffer.from(value).toString('base64'));
  if (ArrayBuffer.isView(value))
    return tagged(type, Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64'));
  const own =
    value instanceof Error
      ? { ...value, name: value.name, message: value.message, cause: value.cause, errors: Reflect.get(value, 'errors') }
      : value;
  const entries = Object.entries(own).filter(([, each]) => each !== undefined && typeof each !== 'function');
  const fields = Object.fromEntries(entries.map(([key, each]) => [key, convert(each)]));
  if (value instanceof Error) return tagged('Error', fields);
  return '$type' in fields ? tagged('Object', fields) : fields;
}
