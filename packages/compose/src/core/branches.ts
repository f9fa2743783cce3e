/**
 * Runs the branches of `parallel` and `race` within one task. The outermost of them waits for the next round of any
 * branch to end. The task's history therefore has the order in which the branches continued, and a replay repeats it.
 */
import type { Waiting } from './definition.ts';
import type { HandlerReply } from './outcome.ts';
import type { Wait } from './state.ts';

/** The execution that branches belong to. */
export interface BranchRunner {
  /** Whether the running code is that of a branch. */
  isInBranch: boolean;
  /** Accepts a wait that has been created, without starting a round. */
  claim(wait: unknown): void;
  /** Starts the round of a branch, and returns its position in the history. */
  begin(wait: unknown): number;
  /** Removes that round, if it is still in flight. */
  cancel(position: number): void;
  /** Returns the error that ends the task, even if the generator catches it. */
  invalid(problem: string): Error;
}

/** The mistake of continuing a branch that has been ended. Its wait then has no reply. */
export const REUSED_BRANCH =
  'waited again for a branch that race or parallel had ended. Create the call again, or for one deadline write race([loop(), sleep(ticks)])';

/** Its result is the position and the reply of the round that has ended. */
export const NEXT_BRANCH: Wait = {
  kind: 'branches',
  handler: 'a branch',
  payload: null,
  members: [],
  size: 1,
  timeout: 0,
};

type Outcome = { readonly value: unknown } | { readonly thrown: unknown };
type Continuation = (outcome: Outcome) => void;
/** By the position of the round that a branch waits for. */
type Continuations = Map<number, Continuation>;

/** @param created stands for this call of `parallel` or `race` among the waits that have been created */
export function* join(runner: BranchRunner, created: Wait, branches: Waiting<unknown>[]): Waiting<unknown> {
  runner.claim(created);
  const fork = new Fork(runner, branches, created.handler === 'race');
  if (runner.isInBranch) {
    const value = yield fork;
    if (!fork.isDecided) throw runner.invalid(REUSED_BRANCH);
    return value;
  }
  const waiting: Continuations = new Map();
  let outcome = fork.start(waiting, (last) => (outcome = last));
  while (outcome === undefined) {
    const [position, value] = ((yield NEXT_BRANCH) as { readonly value: [number, HandlerReply] }).value;
    waiting.get(position)?.({ value });
    waiting.delete(position);
  }
  if ('thrown' in outcome) throw outcome.thrown;
  return outcome.value;
}

/** One call of `parallel` or `race`. A branch yields it to start branches of its own. */
class Fork {
  readonly #runner: BranchRunner;
  readonly #branches: readonly Waiting<unknown>[];
  readonly #isRace: boolean;
  readonly #results = new Map<Waiting<unknown>, unknown>();
  /** By branch: ends its current wait. */
  readonly #cancels = new Map<Waiting<unknown>, () => void>();
  #outcome: Outcome | undefined;

  constructor(runner: BranchRunner, branches: readonly Waiting<unknown>[], isRace: boolean) {
    this.#runner = runner;
    this.#branches = branches;
    this.#isRace = isRace;
  }

  get isDecided(): boolean {
    return this.#outcome !== undefined;
  }

  /** Runs every branch until it first waits. Returns the outcome if that decides it, and otherwise calls `onEnd` later. */
  start(waiting: Continuations, onEnd: Continuation): Outcome | undefined {
    for (const branch of this.#branches) {
      const resume: Continuation = (input) => {
        this.#run(branch, input, waiting, resume);
        const outcome = this.#finish();
        if (outcome !== undefined) onEnd(outcome);
      };
      this.#run(branch, { value: undefined }, waiting, resume);
    }
    return this.#finish();
  }

  #finish(): Outcome | undefined {
    if (this.#results.size === this.#branches.length)
      this.#outcome ??= { value: this.#branches.map((branch) => this.#results.get(branch)) };
    if (this.#outcome !== undefined) this.#cancel();
    return this.#outcome;
  }

  #cancel(): void {
    for (const cancel of this.#cancels.values()) cancel();
  }

  /** Runs a branch until it waits or ends. */
  #run(branch: Waiting<unknown>, first: Outcome, waiting: Continuations, resume: Continuation): void {
    let next = this.#step(branch, first);
    while ('yielded' in next && next.yielded instanceof Fork) {
      const fork = next.yielded;
      this.#cancels.set(branch, () => fork.#cancel());
      const outcome = fork.start(waiting, resume);
      if (outcome === undefined) return;
      next = this.#step(branch, outcome);
    }
    if ('yielded' in next) {
      const position = this.#runner.begin(next.yielded);
      waiting.set(position, resume);
      this.#cancels.set(branch, () => this.#runner.cancel(position));
    } else if (this.#isRace || 'thrown' in next) this.#outcome ??= next;
    else this.#results.set(branch, next.value);
  }

  #step(branch: Waiting<unknown>, input: Outcome): Outcome | { readonly yielded: unknown } {
    this.#runner.isInBranch = true;
    try {
      const { done, value } = 'thrown' in input ? branch.throw(input.thrown) : branch.next(input.value);
      return done ? { value } : { yielded: value };
    } catch (thrown) {
      return { thrown };
    } finally {
      this.#runner.isInBranch = false;
    }
  }
}
