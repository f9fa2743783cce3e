/** Tells a repeated start from one with another input. */

import { EntityAddress } from '@troupe/actors/host';

/**
 * Compares two decoded values, ignoring the order of keys and which parts are shared. It numbers each distinct part
 * once, whereas `util.isDeepStrictEqual` follows every path to a shared part, which can take exponential time.
 *
 * @param encode Encodes the objects that have hidden contents, such as dates and typed arrays.
 */
export function isSameInput(a: unknown, b: unknown, encode: (value: unknown) => Uint8Array): boolean {
  const numbers = new Map<unknown, number>();
  const visited = new Map<object, number>();
  const intern = (key: unknown): number => numbers.get(key) ?? numbers.set(key, numbers.size).size - 1;

  function numberOf(value: unknown, depth: number): number {
    if (typeof value === 'string') return intern(`"${value}`);
    if (typeof value !== 'object' || value === null) return intern(Object.is(value, -0) ? '-0' : value);
    const known = visited.get(value);
    if (known !== undefined) return known;
    // A cycle is identified by the depth to which it returns.
    visited.set(value, -1 - depth);
    const parts = partsOf(value, (part) => numberOf(part, depth + 1));
    const number = intern(
      `${intern(Object.getPrototypeOf(value))}(${parts ?? Buffer.from(encode(value)).toString('latin1')})`,
    );
    visited.set(value, number);
    return number;
  }

  return numberOf(a, 0) === numberOf(b, 0);
}

function partsOf(value: object, numberOf: (part: unknown) => number): unknown[] | undefined {
  const pair = (key: unknown, part: unknown): string => `${numberOf(key)}:${numberOf(part)}`;
  if (Array.isArray(value)) return value.map(numberOf);
  if (value instanceof Set) return Array.from(value, numberOf).sort();
  if (value instanceof Map) return Array.from(value, ([key, part]) => pair(key, part)).sort();
  const isError = value instanceof Error;
  const isOpaque = !isError && Object.prototype.toString.call(value) !== '[object Object]';
  if (isOpaque || value instanceof EntityAddress) return undefined;
  const keys = [...Object.keys(value).sort(), ...(isError ? ['name', 'message', 'cause', 'errors'] : [])];
  return keys.map((key) => pair(key, Reflect.get(value, key)));
}
