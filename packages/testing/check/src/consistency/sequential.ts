/**
 * Checks sequential consistency by depth-first search, with memoization of failed configurations.
 *
 * @paper Lamport: How to make a multiprocessor computer that correctly executes multiprocess programs (1979); Wing,
 * Gong: Testing and verifying concurrent objects (1993) for the search
 */

import type { History, Operation } from '../history/history.ts';
import { type Budget, type Exhausted, Meter } from '../linearizability/budget.ts';
import { layOut } from '../linearizability/entries.ts';
import { INITIAL_STATE, NO_STATE, StateSpace } from '../linearizability/state-space.ts';
import { type Model, objectOf } from '../models/model.ts';

/** The result of `checkSequential`. The verdict is `unknown` if the budget was exhausted. */
export type SequentialResult<Input, Output> =
  | {
      readonly verdict: 'ok';
      /** A total order that explains every result. */
      readonly order: readonly Operation<Input, Output>[];
    }
  | {
      readonly verdict: 'illegal';
      /** The longest legal order found. None of the `blocked` operations can follow it. */
      readonly order: readonly Operation<Input, Output>[];
      /** The next operation of each process that has operations left. */
      readonly blocked: readonly Operation<Input, Output>[];
    }
  | { readonly verdict: 'unknown'; readonly exhausted: Exhausted };

/** Approximate memory used by one memoized configuration, excluding its key. */
const BYTES_PER_CONFIGURATION = 80;

/**
 * Checks whether the model allows a total order of all operations that preserves the order within each process.
 *
 * Unlike linearizability, sequential consistency ignores real time and is not compositional: a history can be illegal
 * although each key alone is legal. All keys are therefore searched together. The problem is NP-complete, so pass a
 * budget.
 *
 * @throws TROUPE_MODEL_REFUSED if the model does not support an operation.
 * @throws TROUPE_MODEL_FAILED if the model throws or mutates a state.
 * @throws TROUPE_CHECK_OPTIONS if the budget is invalid.
 * @example
 * const { verdict } = checkSequential(recorder.history(), casRegister(), { milliseconds: 10_000, now: Date.now });
 */
export function checkSequential<State, Input, Output>(
  history: History<Input, Output>,
  model: Model<State, Input, Output>,
  budget: Budget = {},
): SequentialResult<Input, Output> {
  return new SequentialSearch(history, model).run(new Meter(budget));
}

/** The completed operations of a process, or one indeterminate operation that is enabled at the position `after`. */
interface Program {
  readonly operations: readonly number[];
  readonly after: { readonly program: number; readonly length: number } | undefined;
}

/** One configuration of the search. */
interface Frame {
  /** The parent configuration. */
  readonly below: Frame | undefined;
  /** The number of operations applied from each program. */
  readonly positions: Int32Array;
  /** The state of each partition of the model. */
  readonly states: Int32Array;
  /** The operations applied since the parent. */
  readonly taken: readonly number[];
  /** The total number of operations applied, including those of ancestors. */
  readonly happened: number;
  /** Candidates for the next operation, sorted by completion. Most systems apply operations in about that order. */
  readonly heads: readonly { readonly program: number; readonly operation: number }[];
  /** The number of candidates already tried. */
  next: number;
}

class SequentialSearch<State, Input, Output> {
  readonly #operations: readonly Operation<Input, Output>[];
  readonly #classes: Int32Array;
  readonly #isReadOnly: Uint8Array;
  readonly #keys: Int32Array;
  readonly #keyCount: number;
  readonly #space: StateSpace<State, Input, Output>;
  readonly #programs: readonly Program[];
  readonly #certain: number;

  constructor(history: History<Input, Output>, model: Model<State, Input, Output>) {
    const happened = history.operations.filter(({ outcome }) => outcome !== 'fail');
    for (const operation of history.operations) objectOf(model, operation);
    const { operations, completedCount, classOf, representatives, isReadOnly } = layOut(happened, model);
    const keys = new Map<unknown, number>();
    this.#operations = operations;
    this.#certain = completedCount;
    this.#classes = classOf;
    this.#isReadOnly = isReadOnly;
    this.#keys = Int32Array.from(operations, (operation) => {
      const key = objectOf(model, operation);
      if (!keys.has(key)) keys.set(key, keys.size);
      return keys.get(key)!;
    });
    this.#keyCount = keys.size;
    this.#space = new StateSpace(model, representatives, isReadOnly);
    this.#programs = programsOf(operations);
  }

  run(meter: Meter): SequentialResult<Input, Output> {
    const failed = new Set<string>();
    let failedBytes = 0;
    const states = new Int32Array(this.#keyCount).fill(INITIAL_STATE);
    const start = this.#settled(undefined, new Int32Array(this.#programs.length), states, []);
    let furthest = start;
    for (let frame: Frame | undefined = start; frame !== undefined;) {
      const exhausted = meter.spend(failedBytes + this.#space.bytes);
      if (exhausted !== undefined) return { verdict: 'unknown', exhausted };
      if (frame.next === 0) {
        if (this.#isDone(frame)) return { verdict: 'ok', order: this.#orderOf(frame) };
        if (frame.happened > furthest.happened) furthest = frame;
        const name = nameOf(frame);
        // Never expand the same configuration twice.
        if (failed.has(name)) frame.next = frame.heads.length;
        failed.add(name);
        failedBytes += BYTES_PER_CONFIGURATION + 2 * name.length;
      }
      frame = this.#nextChild(frame) ?? frame.below;
    }
    const blocked = this.#programs.flatMap(({ operations, after }, program) => {
      const next = operations[furthest.positions[program]!];
      return next === undefined || after !== undefined ? [] : [this.#operations[next]!];
    });
    return { verdict: 'illegal', order: this.#orderOf(furthest), blocked };
  }

  #orderOf(last: Frame): Operation<Input, Output>[] {
    const order: number[] = [];
    for (let frame: Frame | undefined = last; frame !== undefined; frame = frame.below) {
      for (const operation of frame.taken.toReversed()) order.push(operation);
    }
    return order.reverse().map((number) => this.#operations[number]!);
  }

  /** Returns the next child configuration, or undefined if all candidates have been tried. */
  #nextChild(frame: Frame): Frame | undefined {
    while (frame.next < frame.heads.length) {
      const { program, operation } = frame.heads[frame.next++]!;
      const key = this.#keys[operation]!;
      const state = this.#space.step(frame.states[key]!, this.#classes[operation]!);
      if (state === NO_STATE) continue;
      const positions = frame.positions.slice();
      const states = frame.states.slice();
      positions[program]!++;
      states[key] = state;
      return this.#settled(frame, positions, states, [operation]);
    }
    return undefined;
  }

  /** Creates a frame after greedily applying every legal read. Reads keep the state, so this excludes no order. */
  #settled(below: Frame | undefined, positions: Int32Array, states: Int32Array, taken: number[]): Frame {
    for (let program = 0; program < this.#programs.length; program++) {
      for (
        let operation = this.#head(positions, program);
        operation !== undefined && this.#isReadOnly[this.#classes[operation]!] === 1;
        operation = this.#head(positions, program)
      ) {
        if (this.#space.step(states[this.#keys[operation]!]!, this.#classes[operation]!) === NO_STATE) break;
        positions[program]!++;
        taken.push(operation);
      }
    }
    const happened = (below?.happened ?? 0) + taken.length;
    return { below, positions, states, taken, happened, heads: this.#heads(positions), next: 0 };
  }

  #heads(positions: Int32Array): Frame['heads'] {
    const heads = this.#programs.flatMap((_, program) => {
      const operation = this.#head(positions, program);
      return operation === undefined ? [] : [{ program, operation }];
    });
    const returned = (operation: number) => this.#operations[operation]!.completed ?? Number.MAX_VALUE;
    return heads.sort((a, b) => returned(a.operation) - returned(b.operation));
  }

  #head(positions: Int32Array, program: number): number | undefined {
    const { operations, after } = this.#programs[program]!;
    if (after !== undefined && positions[after.program]! < after.length) return undefined;
    return operations[positions[program]!];
  }

  #isDone({ positions }: Frame): boolean {
    let certain = 0;
    this.#programs.forEach(({ after }, program) => {
      if (after === undefined) certain += positions[program]!;
    });
    return certain === this.#certain;
  }
}

/** Returns the programs of processes first, then those of indeterminate operations. */
function programsOf(operations: readonly Operation[]): Program[] {
  const numbers = operations.map((_, number) => number).sort((a, b) => operations[a]!.index - operations[b]!.index);
  const programs = new Map<unknown, { operations: number[]; after: undefined; number: number }>();
  const alone: Program[] = [];
  for (const number of numbers) {
    const { process, outcome } = operations[number]!;
    let program = programs.get(process);
    if (program === undefined)
      programs.set(process, (program = { operations: [], after: undefined, number: programs.size }));
    if (outcome === 'ok') program.operations.push(number);
    else {
      const after = { program: program.number, length: program.operations.length };
      alone.push({ operations: [number], after });
    }
  }
  return [...programs.values(), ...alone];
}

function nameOf({ positions, states }: Frame): string {
  return `${positions.join()};${states.join()}`;
}
