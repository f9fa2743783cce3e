import type { Call } from '../history/history.ts';
import { toJson } from '../show/json.ts';
import { describeCall, equals, keyOf } from './call.ts';
import { ILLEGAL, type Model } from './model.ts';

/** Options for `queue`. */
export interface QueueOptions {
  /** The maximum number of values in the queue. @default Infinity */
  readonly capacity?: number;
}

/**
 * Creates a model of a FIFO queue.
 *
 * - `enqueue` takes a value other than null. It returns `false` if the queue was at its `capacity`.
 * - `dequeue` returns the oldest value, or null if the queue was empty.
 */
export function queue({
  capacity = Number.POSITIVE_INFINITY,
}: QueueOptions = {}): Model<readonly unknown[], Call, unknown> {
  return {
    name: 'queue',
    init: () => [],
    step: (values, { f, value }, output) => {
      if (f === 'enqueue') {
        const isFull = values.length >= capacity;
        if (output === false) return isFull ? values : ILLEGAL;
        if (isFull) return output === undefined ? values : ILLEGAL;
        return [...values, value];
      }
      if (values.length === 0) return output === undefined || output === null ? values : ILLEGAL;
      if (output !== undefined && !equals(output, values[0])) return ILLEGAL;
      return values.slice(1);
    },
    partition: keyOf,
    isReadOnly: ({ f }, output) => (f === 'dequeue' && output === null) || (f === 'enqueue' && output === false),
    expects: ({ f, value }) => {
      if (f === 'dequeue') return undefined;
      if (f !== 'enqueue') return 'f to be enqueue or dequeue';
      return value === undefined || value === null ? 'an enqueue to have a value other than null' : undefined;
    },
    describe: describeCall,
    describeState: toJson,
  };
}
