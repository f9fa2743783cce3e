import { TroupeError } from '@troupe/protocol';
import type { Operation } from '../history/history.ts';
import { jsonOrText } from '../show/json.ts';

/** Returned by `Model.step` if the operation cannot produce the given output in the given state. */
export const ILLEGAL: unique symbol = Symbol('illegal');

/**
 * The sequential specification of an object: how it behaves when operations run one at a time.
 *
 * States are immutable. `step` must return a new state, and the checker throws if it mutates the old one.
 */
export interface Model<State, Input, Output> {
  /** The name shown in reports, in lower case with hyphens. */
  readonly name: string;
  /** Returns the initial state. */
  readonly init: () => State;
  /**
   * Returns the state after an operation, or `ILLEGAL`. Must be a pure function. An undefined `output` means that the
   * result is unknown, as for a pending operation, so any output must be accepted.
   */
  readonly step: (state: State, input: Input, output: Output | undefined) => State | typeof ILLEGAL;
  /**
   * Returns the key of the independent object that an operation applies to. Each object starts from `init` and is
   * checked separately, which is much faster. Without `partition`, all operations apply to one object.
   */
  readonly partition?: (input: Input) => string | number;
  /**
   * Returns true if the operation never changes the state. The search applies such an operation as soon as it is legal,
   * without trying alternatives, which is much faster.
   */
  readonly isReadOnly?: (input: Input, output: Output | undefined) => boolean;
  /** Returns a value that is equal for equivalent states. By default, states are compared structurally. */
  readonly fingerprint?: (state: State) => string | number | bigint | boolean | null;
  /**
   * Validates an operation before the search. Returns undefined if it is valid, or a description of what was expected.
   */
  readonly expects?: (input: Input, output: Output | undefined) => string | undefined;
  /** Formats an operation for reports. `output` is undefined if it is unknown. */
  readonly describe?: (input: Input, output: Output | undefined) => string;
  /** Formats a state for reports. */
  readonly describeState?: (state: State) => string;
}

/**
 * Returns the model unchanged, with its type parameters inferred.
 *
 * @example
 * const counter = defineModel({
 *   name: 'counter',
 *   init: () => 0,
 *   step: (count: number, amount: number, total: number | undefined) =>
 *     total === undefined || total === count + amount ? count + amount : ILLEGAL,
 * });
 */
export function defineModel<State, Input, Output>(model: Model<State, Input, Output>): Model<State, Input, Output> {
  return model;
}

/**
 * Validates an operation and returns the key of its object. Arrays and objects are rejected as keys. They compare by
 * identity, so every operation would get its own partition and nearly every history would pass.
 *
 * @throws TROUPE_MODEL_REFUSED if the model does not support the operation.
 * @throws TROUPE_MODEL_FAILED if the model throws.
 */
export function objectOf<State, Input, Output>(
  model: Model<State, Input, Output>,
  operation: Operation<Input, Output>,
): string | number | undefined {
  const { index, process, input, output, invoked } = operation;
  const refused = (expected: string, got: string): TroupeError =>
    new TroupeError('TROUPE_MODEL_REFUSED', `Expected ${expected} for model ${model.name}, got ${got}.`, {
      data: { operation: index, process, event: invoked, input },
    });
  const expected = callModel(model, operation, () => model.expects?.(input, output));
  if (expected !== undefined) {
    const outputText = output === undefined ? '' : ` with output ${jsonOrText(output)}`;
    throw refused(expected, `operation ${index} of process ${process}: ${jsonOrText(input)}${outputText}`);
  }
  const key = callModel(model, operation, () => model.partition?.(input));
  if (typeof key !== 'object' || key === null) return key;
  throw refused('keys to be strings or numbers', `${jsonOrText(key)} of operation ${index}`);
}

/** Calls a function of the model for an operation. @throws TROUPE_MODEL_FAILED if the function throws. */
export function callModel<T>({ name }: { readonly name: string }, { index, input }: Operation, ask: () => T): T {
  try {
    return ask();
  } catch (cause) {
    throw new TroupeError('TROUPE_MODEL_FAILED', `Model ${name} threw on operation ${index}: ${String(cause)}.`, {
      cause,
      data: { operation: index, input },
    });
  }
}

const FUNCTIONS = ['partition', 'isReadOnly', 'fingerprint', 'expects', 'describe', 'describeState'] as const;

/**
 * Asserts that a value, such as the export of a dynamically imported module, is a model.
 *
 * @throws TROUPE_MODEL_INVALID if it is not.
 */
export function assertModel(value: unknown): asserts value is Model<unknown, unknown, unknown> {
  const model = value as Partial<Record<keyof Model<unknown, unknown, unknown>, unknown>> | null | undefined;
  const wrong = (what: string, got: unknown) =>
    new TroupeError('TROUPE_MODEL_INVALID', `Expected ${what}, got ${got === null ? 'null' : typeof got}.`);
  if (typeof model !== 'object' || model === null) throw wrong('a model to be an object', model);
  if (typeof model.name !== 'string') throw wrong("a model's name to be a string", model.name);
  for (const part of ['init', 'step'] as const)
    if (typeof model[part] !== 'function') throw wrong(`${part} of model ${model.name} to be a function`, model[part]);
  for (const part of FUNCTIONS)
    if (model[part] !== undefined && typeof model[part] !== 'function')
      throw wrong(`${part} of model ${model.name} to be a function or to be left out`, model[part]);
}
