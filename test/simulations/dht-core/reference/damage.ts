/** Generates inputs that differ from a valid one in a single position. The grammar decides which are still valid. */
import type { Run } from '../run.ts';

const OTHER_TYPES = [undefined, null, true, 7, 'x', [], {}];
const NUMBERS = [-1, 0, 1.5, '1', 100, 101, 2 ** 48 + 1, 2 ** 53];
/** At and above the limits of keys and values. */
export const LONG_TEXTS: readonly string[] = [4_096, 4_097, 2 ** 20, 2 ** 20 + 1].map((length) => 's'.repeat(length));

/** Replaces every field in turn, and one drawn element of every long array. */
export function damaged<T>(run: Run, original: T, texts: readonly string[] = []): T[] {
  const variants: unknown[] = [run.pick('type', OTHER_TYPES), run.pick('type', OTHER_TYPES)];
  if (typeof original === 'number')
    variants.push(original + 1, original - 1, run.pick('number', NUMBERS), run.pick('number', NUMBERS));
  else if (typeof original === 'string') variants.push('', ...texts);
  else if (Array.isArray(original)) {
    const { length } = original;
    variants.push(original.slice(0, -1), [...original, original.at(-1)], original.toReversed(), {
      ...original,
      length,
    });
    const isTuple = length <= 6 && typeof original[0] !== 'object';
    for (const i of isTuple ? original.keys() : [run.choose('element', length)])
      for (const item of damaged(run, original[i], texts)) variants.push(original.with(i, item));
  } else if (original?.constructor === Object) {
    for (const [name, field] of Object.entries(original))
      for (const item of damaged(run, field, texts)) variants.push({ ...original, [name]: item });
  }
  return variants as T[];
}
