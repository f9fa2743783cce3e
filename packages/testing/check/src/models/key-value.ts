import type { Call } from '../history/history.ts';
import { toJson } from '../show/json.ts';
import { describeCall, equals, keyOf } from './call.ts';
import { compareAndSet, expectsOfCas } from './cas.ts';
import { ILLEGAL, type Model } from './model.ts';

/** Options for `keyValue`. */
export interface KeyValueOptions {
  /** The value read from a key that was never set or was deleted. Many stores use the empty string. @default null */
  readonly initial?: unknown;
}

const NAMES = ['get', 'put', 'append', 'delete', 'cas'];

/**
 * Creates a model of a key-value store. Every operation needs a `key`, and each key is checked independently.
 *
 * - `get` returns the value.
 * - `put` sets it.
 * - `append` appends a string. A null value counts as the empty string.
 * - `delete` resets it to `initial`.
 * - `cas` takes `[from, to]` and returns `false` if the value was not `from`.
 */
export function keyValue({ initial = null }: KeyValueOptions = {}): Model<unknown, Call, unknown> {
  return {
    name: 'key-value',
    init: () => initial,
    step: (state, { f, value }, output) => {
      switch (f) {
        case 'get':
          return output === undefined || equals(output, state) ? state : ILLEGAL;
        case 'put':
          return value;
        case 'append':
          return `${state ?? ''}${value}`;
        case 'delete':
          return initial;
        default:
          return compareAndSet(state, value, output);
      }
    },
    partition: keyOf,
    isReadOnly: ({ f }, output) => f === 'get' || (f === 'cas' && output === false),
    expects: ({ f, key, value }, output) => {
      if (!NAMES.includes(f)) return `f to be one of ${NAMES.join(', ')}`;
      if (key === undefined) return `a key for ${f}`;
      if (f === 'append' && typeof value !== 'string') return 'an append to have a string for its value';
      if (f === 'cas') return expectsOfCas(value, output);
      if (f === 'put' && value === undefined) return 'a put to have a value';
      return undefined;
    },
    describe: describeCall,
    describeState: toJson,
  };
}
