/**
 * Lets sessions keep the results of the key-value machine without copying them. A result may hold stored values, which
 * are replaced and never mutated. Many reads of one large value then cost its memory once.
 */
import type { ImmutableResults } from '../machine-hooks.ts';
import { isSamePlain } from '../plain/plain-data.ts';
import type { KeyValueEntry, KeyValueResult } from './key-value-types.ts';
import type { MultiKeyResult } from './transaction-types.ts';

export const KEY_VALUE_RESULTS: ImmutableResults = {
  isFlat: ({ kind }: KeyValueResult) => kind === 'put' || kind === 'deleted',
  deduplicator() {
    const byRevision = new Map<number, KeyValueEntry>();
    function shared<Other>(item: KeyValueEntry | Other): KeyValueEntry | Other {
      if (typeof item !== 'object' || item === null) return item;
      const entry = item as KeyValueEntry;
      const known = byRevision.get(entry.revision);
      // The results may come from a wrapping machine that has since been removed.
      if (known !== undefined && isSamePlain(known, entry)) return known;
      byRevision.set(entry.revision, entry);
      return entry;
    }
    return (given) => {
      const result = given as KeyValueResult | MultiKeyResult | undefined;
      if (result?.kind === 'compared') return { ...result, found: shared(result.found) };
      if (result?.kind === 'transacted') return { ...result, results: result.results.map(shared) };
      return result;
    };
  },
};

/** Whether the result of any machine may have an object in common with other results, or hold one twice. */
export function holdsStoredObject(given: unknown): boolean {
  const result = given as KeyValueResult | MultiKeyResult | undefined;
  if (result?.kind === 'compared') return hasObject(result.found);
  return result?.kind === 'transacted' && Array.isArray(result.results) && result.results.some(hasObject);
}

const hasObject = (entry: unknown): boolean => typeof (entry as KeyValueEntry | null)?.value === 'object';
