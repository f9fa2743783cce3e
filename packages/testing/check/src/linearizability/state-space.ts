/**
 * Interns a model's states as integers and caches its transitions by state and operation class. The search then
 * compares and hashes only integers, and calls the model only on a cache miss.
 */
import { fingerprint, TroupeError } from '@troupe/protocol';
import type { Operation } from '../history/history.ts';
import { isRecord } from '../models/call.ts';
import { ILLEGAL, type Model } from '../models/model.ts';

export type StateId = number;

/** Returned by `step` when the model returns `ILLEGAL`. */
export const NO_STATE = -1;
/** The state before the first operation. */
export const INITIAL_STATE: StateId = 0;

/** The size of the direct-mapped transition cache. Must be a power of two. */
const REMEMBERED_STEPS = 1 << 15;
/** Approximate memory used by one state, excluding its fingerprint. */
const BYTES_PER_STATE = 120;

export class StateSpace<State, Input, Output> {
  /** Approximate memory used by all states. */
  bytes = 0;
  readonly #model: Model<State, Input, Output>;
  /** One operation of each class. A class groups operations with equal input and output. */
  readonly #representatives: readonly Operation<Input, Output>[];
  readonly #isReadOnly: Uint8Array;
  readonly #states: State[] = [];
  /** States that cannot be frozen. They are fingerprinted again after each step to detect mutation. */
  readonly #changeable = new Set<StateId>();
  /** Ids by fingerprint. Two maps keep a string state from colliding with the fingerprint of an object state. */
  readonly #primitives = new Map<unknown, StateId>();
  readonly #composites = new Map<string, StateId>();
  readonly #keys = new Float64Array(REMEMBERED_STEPS).fill(-1);
  readonly #targets = new Int32Array(REMEMBERED_STEPS);

  constructor(
    model: Model<State, Input, Output>,
    representatives: readonly Operation<Input, Output>[],
    isReadOnly: Uint8Array,
  ) {
    this.#model = model;
    this.#representatives = representatives;
    this.#isReadOnly = isReadOnly;
    let initial: State;
    try {
      initial = model.init();
    } catch (cause) {
      throw new TroupeError('TROUPE_MODEL_FAILED', `init() of model ${model.name} threw ${cause}. Fix the model.`, {
        cause,
      });
    }
    this.#intern(initial);
  }

  state(id: StateId): State {
    return this.#states[id] as State;
  }

  /** Returns the next state, or NO_STATE. @throws TROUPE_MODEL_FAILED */
  step(state: StateId, operationClass: number): StateId {
    const key = state * this.#representatives.length + operationClass;
    const slot = (Math.imul(state, 0x9e3779b1) ^ Math.imul(operationClass, 0x85ebca6b)) >>> 17;
    if (this.#keys[slot] === key) return this.#targets[slot] as StateId;
    const target = this.#ask(state, operationClass);
    this.#keys[slot] = key;
    this.#targets[slot] = target;
    return target;
  }

  #ask(state: StateId, operationClass: number): StateId {
    const operation = this.#representatives[operationClass] as Operation<Input, Output>;
    let target: StateId;
    try {
      const next = this.#model.step(this.#states[state] as State, operation.input, operation.output);
      target = next === ILLEGAL ? NO_STATE : this.#intern(next);
    } catch (cause) {
      throw this.#failed(operation, `step() threw ${String(cause)}`, cause);
    }
    if (this.#changeable.has(state) && this.#intern(this.#states[state] as State) !== state)
      throw this.#failed(operation, 'step() mutated the state instead of returning a new one', undefined);
    if (this.#isReadOnly[operationClass] === 1 && target !== NO_STATE && target !== state)
      throw this.#failed(operation, 'step() returned a different state for a read-only operation', undefined);
    return target;
  }

  #intern(state: State): StateId {
    const print = this.#model.fingerprint === undefined ? state : this.#model.fingerprint(state);
    const isPrimitive = (typeof print !== 'object' && typeof print !== 'function') || print === null;
    const text = isPrimitive ? '' : fingerprint(print);
    const known = isPrimitive ? this.#primitives.get(print) : this.#composites.get(text);
    if (known !== undefined) return known;
    const id = this.#states.length;
    if (isPrimitive) this.#primitives.set(print, id);
    else this.#composites.set(text, id);
    this.#states.push(state);
    if (!freeze(state)) this.#changeable.add(id);
    this.bytes += BYTES_PER_STATE + 2 * (typeof print === 'string' ? print.length : text.length);
    return id;
  }

  #failed({ index, process, input }: Operation, problem: string, cause: unknown): TroupeError {
    return new TroupeError(
      'TROUPE_MODEL_FAILED',
      `Model ${this.#model.name} failed on operation ${index} of process ${process}: ${problem}.`,
      { cause, data: { operation: index, process, input } },
    );
  }
}

/**
 * Deep-freezes a state, so that a model that mutates it throws instead of corrupting other branches of the search.
 *
 * @returns false if the state contains a map, set, buffer or class instance, which cannot be frozen.
 */
function freeze(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return true;
  if (!Array.isArray(value) && !isRecord(value)) return false;
  let isWhole = true;
  for (const part of Object.values(value)) if (!freeze(part)) isWhole = false;
  Object.freeze(value);
  return isWhole;
}
