/**
 * Runs one part of the DHT against a reference model. The model hosts that part itself, so it sees every input and
 * effect. The simulation's only node collects the findings.
 */
import { type Scheduled, type Shape, TimeHeap } from '@troupe/protocol';
import { defineSimulation, NO_FAULTS, type Simulation, type View } from '@troupe/sim';

export interface Model {
  /** Performs one random operation or fault. */
  step(): void;
  finish?(): void;
}

type Findings = Shape<{
  Options: object;
  State: Map<string, string>;
  Request: { readonly name: string; readonly detail: string };
}>;

export type ModelSimulation = Simulation<Findings>;

const EVENTS_MAX = 500_000;
const TEXT_MAX = 1_500;

class Mismatch extends Error {}

export function check(property: string, subject: string, holds: boolean, evidence?: unknown): asserts holds {
  if (!holds) throw new Mismatch(`Expected that ${subject}: ${show(evidence)}`, { cause: property });
}

export function expect(property: string, subject: string, actual: unknown, expected: unknown): void {
  if (!same(actual, expected))
    throw new Mismatch(`${subject}\n  is ${show(actual)}\n not ${show(expected)}`, { cause: property });
}

/** Compares plain data, apart from the wording of failures. */
export function same(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array) return b instanceof Uint8Array && same([...a], [...b]);
  if (Array.isArray(a))
    return Array.isArray(b) && a.length === b.length && a.findIndex((item, i) => !same(item, b[i])) < 0;
  return a.constructor === b.constructor && matches(a, b) && Object.keys(a).every((name) => isKnown(a, b, name));
}

const isKnown = (a: object, b: object, name: string): boolean =>
  name in b || name === 'message' || a[name as never] === undefined;

/** Compares only the fields that the pattern has. */
function matches(value: object, pattern: object): boolean {
  for (const name in pattern)
    if (name !== 'message' && !same(value[name as never], pattern[name as never])) return false;
  return true;
}

function show(value: unknown): string {
  const shorten = (_: string, part: unknown): unknown => (typeof part === 'string' ? part.slice(0, 40) : part);
  return String(JSON.stringify(value, shorten)).slice(0, TEXT_MAX);
}

/** Returns the result of an action, or the code of its error. */
export function attempt<T>(action: () => T): T | string {
  try {
    return action();
  } catch (error) {
    return (error as { code?: string }).code ?? String(error);
  }
}

export function sum<T>(items: Iterable<T>, measure: (item: T) => number): number {
  let total = 0;
  for (const item of items) total += measure(item);
  return total;
}

/** The choices and the virtual time of one run. */
export class Run {
  readonly choose: (label: string, n: number) => number;
  /** Records that a `sometimes` condition holds. */
  readonly reach: (condition: string) => void;
  now = 0;
  readonly #queue = new TimeHeap<Scheduled & { action(): void }>();
  #events = 0;
  #lastId = 0;

  constructor(choose: Run['choose'], reach: Run['reach']) {
    this.choose = choose;
    this.reach = reach;
  }

  nextId(): number {
    return ++this.#lastId;
  }

  pick<const T>(label: string, values: readonly T[]): T {
    return values[this.choose(label, values.length)] as T;
  }

  oneIn(odds: number, label: string): boolean {
    return this.choose(label, odds) === odds - 1;
  }

  /** Returns between one and `max` values. */
  several<T>(max: number, make: () => T): T[] {
    return Array.from({ length: 1 + this.choose('count', max) }, make);
  }

  after(ticks: number, action: () => void): void {
    if (++this.#events > EVENTS_MAX) throw new Error(`The run has scheduled more than ${EVENTS_MAX} events.`);
    this.#queue.add(this.now + ticks, { at: 0, order: 0, heapIndex: -1, action });
  }

  /** Advances the time. Without an argument, it continues until nothing is scheduled. */
  advance(ticks = Infinity): void {
    const end = this.now + ticks;
    for (let next = this.#queue.first; next !== undefined && next.at <= end; next = this.#queue.first) {
      this.#queue.take();
      this.now = next.at;
      next.action();
    }
    if (end < Infinity) this.now = end;
  }
}

interface Definition {
  readonly name: string;
  readonly steps: number;
  readonly properties: readonly string[];
  readonly conditions: readonly string[];
  create(run: Run): Model;
}

export function modelSimulation({ name, steps, properties, conditions, create }: Definition): ModelSimulation {
  const found = ({ nodes }: View<Findings, undefined>, each: string) => nodes[0]?.state.get(each);
  return defineSimulation<Findings>({
    name,
    variesThresholds: true,
    nodes: 1,
    faults: NO_FAULTS,
    options: () => ({}),
    safetyTicks: steps + 2,
    core: {
      name: 'findings',
      init: () => new Map(),
      step(state, event) {
        if (event.kind === 'request') state.set(event.request.name, event.request.detail);
      },
    },
    clients(world) {
      const reported = new Set<string>();
      const report = (name: string, detail = ''): void => {
        if (!reported.has(name)) for (const node of world.nodes) world.request(node, { name, detail });
        reported.add(name);
      };
      const run = new Run(world.choose, report);
      let model: Model | undefined;
      const perform = (step: number): void => {
        try {
          if (step === 0) model = create(run);
          else if (step < steps) model?.step();
          else model?.finish?.();
          world.completed();
        } catch (error) {
          if (!(error instanceof Mismatch && properties.includes(error.cause as string))) throw error;
          model = undefined;
          report(error.cause as string, `At time ${run.now}: ${error.message}`);
        }
      };
      // Each step is an event of its own, which the shrinker can remove.
      for (let step = 0; step <= steps; step++) world.after(step, () => perform(step));
    },
    always: Object.fromEntries(properties.map((each) => [each, (view) => found(view, each) ?? true])),
    sometimes: Object.fromEntries(conditions.map((each) => [each, (view) => found(view, each) !== undefined])),
  });
}
