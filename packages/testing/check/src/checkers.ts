/** The built-in checkers, under the names that `troupe check --model` accepts. */
import { TroupeError } from '@troupe/protocol';
import { causalChecker, sequentialChecker, sessionChecker } from './consistency/report.ts';
import { SESSION_GUARANTEES } from './consistency/session-order.ts';
import { checkLinearizability } from './linearizability/linearizability.ts';
import { reportLinearizability } from './linearizability/report.ts';
import { keyValue } from './models/key-value.ts';
import { lock } from './models/lock.ts';
import type { Model } from './models/model.ts';
import { queue } from './models/queue.ts';
import { casRegister, register } from './models/register.ts';
import type { Checker, CheckerOptions } from './report.ts';
import { listAppendChecker } from './transactions/report.ts';

/**
 * Creates a `Checker` that checks linearizability against a model.
 * @param summary A one-line description for help output.
 * @param model The model, or a function that creates it from the `initial` option. If you pass the model itself, the
 * checker rejects `initial`.
 */
export function linearizabilityChecker<State, Input, Output>(
  summary: string,
  model: Model<State, Input, Output> | ((initial: { readonly initial?: unknown }) => Model<State, Input, Output>),
): Checker {
  const make = (options: CheckerOptions): Model<unknown, unknown, unknown> => {
    // The types of a history read from a file are unknown. The model's `expects` validates each operation.
    if (typeof model === 'function') return model(options) as Model<unknown, unknown, unknown>;
    if (options.initial !== undefined)
      throw new TroupeError(
        'TROUPE_CHECK_OPTIONS',
        `Model ${model.name} does not take an initial value. Remove the option.`,
      );
    return model as Model<unknown, unknown, unknown>;
  };
  return {
    name: typeof model === 'function' ? model({}).name : model.name,
    summary,
    hasPage: true,
    check: (history, options) => {
      const made = make(options);
      return reportLinearizability(history, made, checkLinearizability(history, made, options));
    },
  };
}

/** The built-in checkers. `troupe check --model NAME` selects one by its `name`. */
export const CHECKERS: readonly Checker[] = [
  linearizabilityChecker('linearizability of a register: read, write', register),
  linearizabilityChecker('linearizability of a register: read, write, cas [from to]', casRegister),
  linearizabilityChecker('linearizability of a key-value store: get, put, append, delete, cas', keyValue),
  linearizabilityChecker('linearizability of a FIFO queue: enqueue, dequeue', queue()),
  linearizabilityChecker('linearizability of a lock with fencing tokens: acquire, release, expire, use', lock()),
  listAppendChecker('list-append', 'serializability of transactions that read and append to lists', 'serializable'),
  listAppendChecker(
    'list-append-strict',
    'strict serializability: list-append plus real-time order',
    'strict-serializable',
  ),
  sequentialChecker,
  causalChecker('causal', 'causal consistency of reads and writes of distinct values', 'causal-consistency'),
  causalChecker(
    'causal-convergence',
    'causal, and all processes order concurrent writes identically',
    'causal-convergence',
  ),
  causalChecker('causal-memory', 'causal, and each process keeps to one order of writes', 'causal-memory'),
  sessionChecker('sessions', 'all four session guarantees; lists those that are violated', SESSION_GUARANTEES),
  sessionChecker('monotonic-reads', 'monotonic reads, assuming monotonic writes', [
    'monotonic-reads',
    'monotonic-writes',
  ]),
  sessionChecker('read-your-writes', 'read your writes, assuming monotonic writes', [
    'read-your-writes',
    'monotonic-writes',
  ]),
];
