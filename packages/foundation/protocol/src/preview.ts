/** Shows a user's value in an error message, in bounded time and space. */

const TEXT_MAX = 60;
const PREVIEW_MAX = 200;

/** Truncates text to `max` characters, and marks the cut with an ellipsis. */
export function truncate(text: string, max: number = TEXT_MAX): string {
  return text.length > max ? `${text.slice(0, max)}…` : text;
}

/** Returns a value as JSON-like text of about 200 characters at most. Use it for values in error messages. */
export function preview(value: unknown): string {
  try {
    return truncate(format(value, PREVIEW_MAX), PREVIEW_MAX);
  } catch {
    return 'a value that cannot be read';
  }
}

/** Stops adding parts once the text is longer than `space`, which also bounds the depth. */
function format(value: unknown, space: number): string {
  if (typeof value === 'string') return JSON.stringify(truncate(value));
  if (typeof value === 'function') return 'a function';
  // Converting a large bigint to decimal takes more than linear time.
  if (typeof value === 'bigint') return BigInt.asIntN(256, value) === value ? `${value}n` : 'a large bigint';
  if (typeof value !== 'object' || value === null) return String(value);
  if (ArrayBuffer.isView(value)) return `${value.byteLength} bytes`;
  const isArray = Array.isArray(value);
  let text = '';
  for (const key of isArray ? value.keys() : Object.keys(value)) {
    if (text.length >= space) break;
    text += `${text === '' ? '' : ','}${isArray ? '' : `${format(key, space)}:`}`;
    text += format(Reflect.get(value, key), space - text.length - 1);
  }
  return isArray ? `[${text}]` : `{${text}}`;
}
