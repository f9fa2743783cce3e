/** The state of one run of a model-based simulation, and the interface of its model. */
import { inspect, isDeepStrictEqual } from 'node:util';
import type { System } from '@troupe/actors';
import type { ProcessWorld, SimulatedProcess } from '@troupe/sim';

export interface Application {
  readonly system: System;
}

/** Uses a service, and predicts every result. */
export interface Model<A extends Application = Application> {
  readonly steps: number;
  /** The processes that run now. */
  readonly processes: readonly string[];
  /** Whether the model's own operations may cause a warning or an error. */
  expectsLog(text: string): boolean;
  start(process: SimulatedProcess<Run>): Promise<A>;
  /** Performs one random operation, or an event such as a restart. */
  step(): Promise<void>;
  /** Compares the whole state of the service with the model. */
  finish(): Promise<void>;
}

export type Choose = (label: string, n: number) => number;

const OPERATION_TICKS_MAX = 150_000;

export class Run {
  /** The scenario sets it before any process starts. */
  declare world: ProcessWorld<Record<string, Application>, Run>;
  readonly choose: Choose;
  readonly reached: Set<string> = new Set();
  readonly model: Model;
  /** The first result that the model did not predict. */
  mismatch: string | undefined = undefined;
  unexpectedLog: string | undefined = undefined;
  /** The time by which the next operation or event must begin. */
  deadline: number = OPERATION_TICKS_MAX;
  readonly #labels: string[] = [];
  readonly #undealt = new Map<string, number[]>();
  #lastId = 0;

  constructor(choose: Choose, createModel: (run: Run) => Model) {
    this.choose = choose;
    this.model = createModel(this);
  }

  get history(): string {
    return `after ${this.#labels.slice(-6).join(', ')}`;
  }

  nextId(): number {
    return ++this.#lastId;
  }

  pick<const T>(label: string, values: readonly T[]): T {
    return values[this.choose(label, values.length)] as T;
  }

  /** Picks without replacement until every value has had its turn, so that a short run includes them all. */
  deal<const T>(label: string, values: readonly T[]): T {
    const deck = `${values.length} ${label}`;
    const left = this.#undealt.get(deck) ?? [];
    if (left.length === 0) left.push(...values.keys());
    this.#undealt.set(deck, left);
    return values[left.splice(this.choose(label, left.length), 1)[0] as number] as T;
  }

  oneIn(odds: number, label: string): boolean {
    return this.choose(label, odds) === odds - 1;
  }

  /** Returns between one and `max` values. */
  several<T>(max: number, make: () => T): T[] {
    return Array.from({ length: 1 + this.choose('count', max) }, make);
  }

  /** Records an operation or an event for the `sometimes` conditions, and for the report of a mismatch. */
  note(label: string): void {
    this.reached.add(label);
    this.#labels.push(label);
    this.deadline = this.world.now + OPERATION_TICKS_MAX;
  }

  /** Performs an operation in a random process. */
  async call<A extends Application>(label: string, request: (application: A) => Promise<unknown>): Promise<void> {
    this.note(label);
    await this.world.call(this.pick('process', this.model.processes), (each) => request(each as A), { label });
    this.world.completed();
  }

  expect(subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    const [found, predicted] = [actual, expected].map((value) =>
      inspect(value, { depth: 8, maxStringLength: 60, maxArrayLength: 30, breakLength: Infinity, compact: true }),
    );
    this.mismatch ??= `${subject}, ${this.history}\n  is ${found}\n not ${predicted}`;
  }

  /** Stops processes gracefully or by a power loss, all in the same way.  */
  async halt(processes: readonly string[] = this.model.processes): Promise<void> {
    const isCrash = this.oneIn(2, 'crash');
    this.note(isCrash ? 'power loss' : 'graceful stop');
    if (isCrash) for (const process of processes) this.world.kill(process, { powerLoss: true });
    else await Promise.all(processes.map((process) => this.world.stop(process)));
  }

  async resume(processes: readonly string[] = this.model.processes): Promise<void> {
    await Promise.all(processes.map((process) => this.world.start(process)));
  }
}

/** Returns an error's code, or else its message. */
export const codeOf = (error: unknown): string => (error as { code?: string }).code ?? (error as Error).message;

export async function collect<T>(items: AsyncIterable<T>, all: T[] = []): Promise<T[]> {
  for await (const item of items) all.push(item);
  return all;
}

/** Orders strings by their UTF-16 code units, as the services do. */
export const sortedEntries = <V>(map: ReadonlyMap<string, V>): [string, V][] =>
  [...map].sort(([a], [b]) => (a < b ? -1 : 1));
