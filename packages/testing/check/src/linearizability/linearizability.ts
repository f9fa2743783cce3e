/**
 * Checks linearizability. A history of several objects is linearizable if and only if each object's history is, so each
 * object is searched separately.
 *
 * @paper Herlihy, Wing: Linearizability (1990); Horn, Kroening: Faster linearizability checking via P-compositionality
 * (2015)
 */
import type { History, Operation } from '../history/history.ts';
import { type Model, objectOf } from '../models/model.ts';
import type { Verdict } from '../report.ts';
import { type Budget, type Exhausted, Meter } from './budget.ts';
import { layOut, NONE } from './entries.ts';
import { type Attempt, Search } from './search.ts';
import { StateSpace } from './state-space.ts';

/** An order of operations that the model allows. */
export interface Linearization<State, Input, Output> {
  /** The operations, in the order in which they took effect. */
  readonly operations: readonly Operation<Input, Output>[];
  /** The state after the last operation. */
  readonly state: State;
}

/** The result for one object, which is one partition of the history. */
export type PartitionResult<State, Input, Output> = {
  /** The key returned by the model's `partition`, or undefined if the model has none. */
  readonly key: string | number | undefined;
  /** The object's operations in invocation order, excluding failed ones. */
  readonly operations: readonly Operation<Input, Output>[];
  /** The number of configurations that the search visited. */
  readonly configurations: number;
} & (
  | { readonly verdict: 'ok'; readonly linearization: Linearization<State, Input, Output> }
  | {
      readonly verdict: 'illegal';
      /** The first operation whose result no order explains. The history is linearizable up to its return event. */
      readonly culprit: Operation<Input, Output>;
      /**
       * The index of the culprit's return event. The events before it form the longest linearizable prefix. An
       * operation still in progress there may or may not have taken effect. If it has, it has the output that it
       * returned later.
       */
      readonly prefixEnd: number;
      /**
       * Up to `ATTEMPTS_MAX` linearizations of that prefix, with distinct final states. The culprit can follow none of
       * them.
       */
      readonly partial: readonly Linearization<State, Input, Output>[];
    }
  | {
      readonly verdict: 'unknown';
      readonly exhausted: Exhausted;
      /** The events before this index are known to be linearizable. */
      readonly prefixEnd: number;
      readonly partial: readonly Linearization<State, Input, Output>[];
    }
);

/** The result of `checkLinearizability`. */
export interface LinearizabilityResult<State, Input, Output> {
  /** `illegal` if any object is illegal, otherwise `unknown` if any search exhausted the budget, otherwise `ok`. */
  readonly verdict: Verdict;
  /**
   * The results per object, in order of first use. The check stops at the first illegal object, so some may be missing.
   */
  readonly partitions: readonly PartitionResult<State, Input, Output>[];
  /** The total number of configurations visited. */
  readonly configurations: number;
}

/**
 * Checks whether every operation appears to take effect atomically at some point between its invocation and its return.
 *
 * @param model The sequential specification of the object, such as `register()`.
 * @param budget Time and memory limits. If one is exceeded, the verdict is `unknown`.
 * @throws TROUPE_MODEL_REFUSED if the model does not support an operation.
 * @throws TROUPE_MODEL_FAILED if the model throws or mutates a state.
 * @throws TROUPE_CHECK_OPTIONS if the budget is invalid.
 * @example
 * const history = recorder.history();
 * const result = checkLinearizability(history, register(), { milliseconds: 10_000, now: Date.now });
 * console.log(reportLinearizability(history, register(), result).lines.join('\n'));
 */
export function checkLinearizability<State, Input, Output>(
  history: History<Input, Output>,
  model: Model<State, Input, Output>,
  budget: Budget = {},
): LinearizabilityResult<State, Input, Output> {
  const meter = new Meter(budget);
  const partitions = partition(history, model);
  const results = new Map<Partition<Input, Output>, PartitionResult<State, Input, Output>>();
  // Search small partitions first, so that they get a verdict even if a large one exhausts the budget.
  for (const part of partitions.toSorted((a, b) => a.operations.length - b.operations.length)) {
    const result = searchPartition(part, model, meter);
    results.set(part, result);
    if (result.verdict === 'illegal') break;
  }
  const found = partitions.flatMap((part) => results.get(part) ?? []);
  const verdicts = found.map(({ verdict }) => verdict);
  return {
    verdict: verdicts.includes('illegal') ? 'illegal' : verdicts.includes('unknown') ? 'unknown' : 'ok',
    partitions: found,
    configurations: found.reduce((sum, { configurations }) => sum + configurations, 0),
  };
}

interface Partition<Input, Output> {
  readonly key: string | number | undefined;
  readonly operations: Operation<Input, Output>[];
}

function partition<State, Input, Output>(
  history: History<Input, Output>,
  model: Model<State, Input, Output>,
): Partition<Input, Output>[] {
  const partitions = new Map<string | number | undefined, Partition<Input, Output>>();
  for (const operation of history.operations) {
    const key = objectOf(model, operation);
    if (operation.outcome === 'fail') continue;
    const part = partitions.get(key);
    if (part === undefined) partitions.set(key, { key, operations: [operation] });
    else part.operations.push(operation);
  }
  return [...partitions.values()];
}

function searchPartition<State, Input, Output>(
  { key, operations }: Partition<Input, Output>,
  model: Model<State, Input, Output>,
  meter: Meter,
): PartitionResult<State, Input, Output> {
  const layout = layOut(operations, model);
  const space = new StateSpace(model, layout.representatives, layout.isReadOnly);
  const result = new Search(layout, space, meter).run();
  const linearization = ({ order, state }: Attempt): Linearization<State, Input, Output> => ({
    operations: Array.from(order, (number) => layout.operations[number] as Operation<Input, Output>),
    state: space.state(state),
  });
  const { configurations } = result;
  const common = { key, operations, configurations };
  if (result.verdict === 'ok') return { ...common, verdict: 'ok', linearization: linearization(result.attempt) };
  const { blocked, exhausted } = result;
  const partial = result.attempts.map(linearization);
  const culprit = blocked === NONE ? undefined : layout.operations[~(layout.entries[blocked] as number)];
  const prefixEnd = culprit?.completed ?? 0;
  if (exhausted !== undefined) return { ...common, verdict: 'unknown', exhausted, prefixEnd, partial };
  return { ...common, verdict: 'illegal', culprit: culprit as Operation<Input, Output>, prefixEnd, partial };
}
