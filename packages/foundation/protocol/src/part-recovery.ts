/** Combines `progress`, `rebuild` and `rejectsOlderCopy` for an operator that keeps the state of each part under a key. */
import type { AnyCore } from './core.ts';
import type { AnyShape } from './shape.ts';

type Recovery = Pick<AnyCore, 'progress' | 'rebuild' | 'rejectsOlderCopy'>;

/**
 * The result has `progress` if any part has it, and `rebuild` if every part with durable state has it.
 * It rejects an older copy if any part does, and admits one if every part with durable state does.
 *
 * @param statesOf returns the states of the parts, by key
 * @param emptyDurable returns the operator's durable state before any record
 */
export function recoveryOf(
  parts: readonly AnyCore[] | Readonly<Record<string, AnyCore>>,
  statesOf: (state: AnyShape['State']) => AnyShape['State'],
  emptyDurable: () => AnyShape['Durable'],
): Recovery {
  const entries = Object.entries(parts);
  const recovery: Recovery = {};
  const counted = entries.filter(([, part]) => typeof part.progress === 'function');
  if (counted.length > 0)
    recovery.progress = (state) =>
      counted.reduce((sum, [key, part]) => sum + (part.progress?.(statesOf(state)[key]) ?? 0), 0);
  const stored = entries.filter(([, part]) => part.fold !== undefined);
  if (stored.length > 0 && stored.every(([, part]) => part.rebuild !== undefined))
    recovery.rebuild = (options, others) => {
      const durable = emptyDurable();
      for (const [key, part] of stored) {
        const theirs = others.map((other) => other[key]).filter((other) => other !== undefined);
        durable[key] = part.rebuild?.(options, theirs);
      }
      return durable;
    };
  if (stored.length === 0) return recovery;
  const rejectsOlderCopy = entries.some(([, part]) => part.rejectsOlderCopy ?? part.rebuild !== undefined);
  const isDecided = rejectsOlderCopy || stored.every(([, part]) => part.rejectsOlderCopy === false);
  return isDecided ? { ...recovery, rejectsOlderCopy } : recovery;
}
