/** Lists what a container holds, for code that measures or searches a value. */

/** The holes of a longer array are left out. A sparse array is small to send, however long it is. */
const LISTED_MAX = 2 ** 16;

/**
 * Returns the values that an object holds directly: the items of an array or a set, the keys and values of a map, or
 * the property values of any other object. Binary data has none.
 *
 * @param most The largest number of parts to return.
 */
export function partsOf(value: object, most: number = Number.POSITIVE_INFINITY): readonly unknown[] {
  if (ArrayBuffer.isView(value)) return [];
  if (value instanceof Set) return value.values().take(most).toArray();
  if (value instanceof Map) return value.entries().take(most).toArray().flat().slice(0, most);
  // Some properties of an error, such as `cause`, are not enumerable.
  if (value instanceof Error) return Object.getOwnPropertyNames(value).map((name) => Reflect.get(value, name));
  const isListed = Array.isArray(value) && Math.min(value.length, most) <= LISTED_MAX;
  const parts: readonly unknown[] = isListed ? value : Object.values(value);
  return parts.length > most ? parts.slice(0, most) : parts;
}
