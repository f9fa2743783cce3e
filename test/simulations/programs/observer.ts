/** The state of one run of `workflow:programs`: its settings, and what its clients and steps have seen. */
import type { EntityStore } from '@troupe/entity';
import { memoryStore } from '@troupe/entity/extension';
import type { RunInfo, StepAttempt } from '@troupe/workflow';

/** A call of `flow.step`. */
interface Call {
  readonly id: string;
  readonly name: string;
  readonly generation: number;
  /** The number of earlier calls in its generation. */
  readonly position: number;
}

export class Observer {
  /** Two processes share it. Without it, one process uses its disk. */
  readonly sharedStore: EntityStore | undefined;
  readonly workers: number;
  readonly reached: Set<string> = new Set();
  readonly problems: string[] = [];
  /** The longest trace of each run that has been seen outside it. */
  readonly #traces = new Map<string, readonly string[]>();
  /** By name, in the order of their first attempts. */
  readonly #attempted = new Map<string, Call & { readonly uniqueKey: string }>();
  readonly #undone = new Map<string, Call>();
  readonly #repeated = new Set<string>();
  /** The steps whose only attempt was rejected. They need no compensation. */
  readonly #withoutEffect = new Set<string>();
  readonly #failures = new Map<string, number>();

  constructor(choose: (label: string, n: number) => number) {
    this.sharedStore = choose('cluster', 10) === 9 ? memoryStore() : undefined;
    this.workers = this.sharedStore === undefined && choose('worker', 3) === 2 ? 1 : 0;
  }

  expect(subject: string, actual: unknown, allowed: readonly unknown[]): void {
    if (!allowed.includes(actual)) this.problems.push(`${subject} has '${actual}', but may only have [${allowed}]`);
  }

  /** Whatever a step or a client has seen is final, so a run's traces only ever grow. */
  onTrace(id: string, trace: readonly string[]): void {
    const known = this.#traces.get(id) ?? [];
    const index = trace.findIndex((entry, at) => entry !== (known[at] ?? entry));
    if (index !== -1) this.problems.push(`${id} had seen '${known[index]}', and now '${trace[index]}'`);
    if (trace.length > known.length) this.#traces.set(id, trace);
  }

  onAttempt(call: Call, { attempt, uniqueKey }: StepAttempt, trace: readonly string[]): void {
    const { id, name } = call;
    this.onTrace(id, trace);
    const earlier = this.#attempted.get(name);
    if (earlier !== undefined) {
      this.#repeated.add(name);
      this.#withoutEffect.delete(name);
      if (attempt === 1) this.reached.add('an attempt is repeated');
    }
    this.expect(`the key of ${name}`, uniqueKey, [earlier?.uniqueKey ?? uniqueKey]);
    this.#attempted.set(name, { ...call, uniqueKey });
    if (attempt > 1 + (this.#failures.get(name) ?? 0))
      this.problems.push(`${name} has used an attempt without failing`);
    // A paused process can begin an attempt after another one has taken over.
    if (this.sharedStore === undefined && (this.#hasSeen(id, `${name} ends`) || this.#undone.has(name)))
      this.problems.push(`${name} is repeated after its end`);
  }

  onFailure(name: string, isRejection: boolean): void {
    if (isRejection && !this.#repeated.has(name)) this.#withoutEffect.add(name);
    this.#failures.set(name, 1 + (this.#failures.get(name) ?? 0));
  }

  onUndo(call: Call, result: unknown): void {
    const { id, name } = call;
    const hasCompleted = this.#hasSeen(id, `${name} ends with ${name} `);
    this.expect(`the compensation of ${name}`, result, hasCompleted ? [name] : [name, undefined]);
    this.#undone.set(name, call);
  }

  /** A run that fails or is cancelled undoes the steps of its last generation, latest first. Other runs undo nothing. */
  checkCompensations({ id, status, generation = 0 }: RunInfo): void {
    const ofRun = (call: Call): boolean => call.id === id;
    const undone = [...this.#undone.values()].filter(ofRun);
    const due = [...this.#attempted.values()].filter(
      (call) => ofRun(call) && !this.#undone.has(call.name) && !this.#withoutEffect.has(call.name),
    );
    const expected = [...undone, ...due]
      .filter((call) => call.generation === generation && (status === 'failed' || status === 'cancelled'))
      .sort((a, b) => b.position - a.position);
    const [actual, right] = [undone, expected].map((calls) => calls.map(({ name }) => name).join());
    this.expect(`the list of compensations of ${id}, which is ${status},`, actual, [right]);
  }

  #hasSeen(id: string, start: string): boolean {
    return this.#traces.get(id)?.some((entry) => entry.startsWith(start)) === true;
  }
}
