/** Converts history values to JSON for reports. Bigints become strings, and maps and sets become arrays. */

/** @throws TypeError if the value is circular. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, shownPart) ?? String(value);
}

function shownPart(_key: string, part: unknown): unknown {
  if (typeof part === 'bigint') return `${part}`;
  return part instanceof Map || part instanceof Set ? [...part] : part;
}

/** Returns the value after a JSON round trip. Keeps undefined. */
export function asJson(value: unknown): unknown {
  return value === undefined ? undefined : JSON.parse(toJson(value));
}

/** Like `toJson`, but falls back to `String(value)` for values that cannot be serialized, such as circular ones. */
export function jsonOrText(value: unknown): string {
  try {
    return toJson(value);
  } catch {
    return String(value);
  }
}
