/** The sequential specification of a cache: a key-value store in which any entry may vanish at any time. */
import { type Call, ILLEGAL, type Model } from '@troupe/check';

type Value = number | null;

/** Returns the next value and the result of an operation. */
function apply(before: Value, { f, value }: Call): readonly [after: Value, result: unknown] {
  const argument = value as number;
  if (f === 'set') return [argument, null];
  if (f === 'delete') return [null, null];
  if (f === 'add') return [before ?? argument, before === null];
  if (f === 'increment') return [(before ?? 0) + argument, (before ?? 0) + argument];
  return [before, f === 'has' ? before !== null : before];
}

/** The state is the list of values that a key may have, as JSON, because an unknown result leaves several. */
export const lossyCache: Model<string, Call, unknown> = {
  name: 'lossy-cache',
  init: () => '[null]',
  partition: ({ key }) => String(key),
  step(state, call, output) {
    const outcomes = [...(JSON.parse(state) as Value[]), null].map((before) => apply(before, call));
    const possible = outcomes.filter(([, result]) => output === undefined || result === output);
    return possible.length === 0 ? ILLEGAL : JSON.stringify([...new Set(possible.map(([after]) => after))].sort());
  },
};
