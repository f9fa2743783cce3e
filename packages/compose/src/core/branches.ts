/**
 * Runs the branches of `parallel` and `race` within one task. The outermost of them waits for the next round of any
 * branch to end. The task's history therefore has the order in which the branches continued, and a replay repeats it.
 *
 * Once the outcome is decided, the other branches return from their waits, innermost first. The outcome is delivered when
 * their `finally` blocks have finished.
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

/** Makes it a mistake to wait again for a generator that was ended early. It would otherwise return undefined. */
export function forbidReuse(runner: BranchRunner, generator: Waiting<unknown>): void {
  generator.next = () => {
    throw runner.invalid(
      'waited again for a branch that race or parallel had ended. Create the call again, or for one deadline write race([loop(), sleep(ticks)])',
    );
  };
}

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
/** Makes a branch return from its wait. */
const ENDED: Outcome = { value: undefined };
type Continuation = (outcome: Outcome) => void;
/** By the position of the round that a branch waits for. */
type Continuations = Map<number, Continuation>;

/** @param created stands for this call of `parallel` or `race` among the waits that have been created */
export function* join(runner: BranchRunner, created: Wait, branches: Waiting<unknown>[]): Waiting<unknown> {
  runner.claim(created);
  const fork = new Fork(runner, branches, created.handler === 'race');
  if (runner.isInBranch) return yield fork;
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
  /** By branch that has not finished: ends it at its current wait. */
  readonly #running = new Map<Waiting<unknown>, () => void>();
  #outcome: Outcome | undefined;
  /** The branches that were running when the outcome was decided. */
  #losers: Set<Waiting<unknown>> | undefined;
  /** Undefined until `start` returns, and while the branches that lost are being stopped. */
  #onEnd: Continuation | undefined;

  constructor(runner: BranchRunner, branches: readonly Waiting<unknown>[], isRace: boolean) {
    this.#runner = runner;
    this.#branches = branches;
    this.#isRace = isRace;
  }

  /** Runs every branch until it first waits. Returns the outcome if that ends them all, and otherwise calls `onEnd` later. */
  start(waiting: Continuations, onEnd: Continuation): Outcome | undefined {
    for (const branch of this.#branches) {
      const resume: Continuation = (input) => {
        this.#run(branch, input, waiting, resume);
        this.#deliver();
      };
      this.#run(branch, { value: undefined }, waiting, resume);
    }
    const outcome = this.#finish();
    this.#onEnd = onEnd;
    return outcome;
  }

  #deliver(): void {
    const onEnd = this.#onEnd;
    if (onEnd === undefined) return;
    this.#onEnd = undefined;
    const outcome = this.#finish();
    if (outcome === undefined) this.#onEnd = onEnd;
    else onEnd(outcome);
  }

  /** Returns the outcome once every branch has finished. */
  #finish(): Outcome | undefined {
    if (this.#results.size === this.#branches.length)
      this.#outcome ??= { value: this.#branches.map((branch) => this.#results.get(branch)) };
    if (this.#outcome !== undefined && this.#losers === undefined) {
      this.#losers = new Set(this.#running.keys());
      for (const end of [...this.#running.values()]) end();
    }
    return this.#running.size === 0 ? this.#outcome : undefined;
  }

  /** Ends every branch, and then the branch that waits for them. */
  #end(): void {
    this.#outcome = ENDED;
    this.#deliver();
  }

  /** Runs a branch until it waits or ends. */
  #run(branch: Waiting<unknown>, first: Outcome, waiting: Continuations, resume: Continuation): void {
    let next = this.#step(branch, first);
    while ('yielded' in next && next.yielded instanceof Fork) {
      const fork = next.yielded;
      this.#running.set(branch, () => fork.#end());
      const outcome = fork.start(waiting, resume);
      if (outcome === undefined) return;
      next = this.#step(branch, outcome);
    }
    if (!('yielded' in next)) return this.#onFinished(branch, next);
    const position = this.#runner.begin(next.yielded);
    waiting.set(position, resume);
    this.#running.set(branch, () => {
      this.#runner.cancel(position);
      resume(ENDED);
    });
  }

  #onFinished(branch: Waiting<unknown>, outcome: Outcome): void {
    this.#running.delete(branch);
    if (this.#losers?.has(branch)) {
      forbidReuse(this.#runner, branch);
      // As in JavaScript, an error in `finally` replaces a result. It must not let an ended branch catch it and continue.
      if ('thrown' in outcome && this.#outcome !== ENDED && 'value' in (this.#outcome as Outcome))
        this.#outcome = outcome;
    } else if (this.#isRace || 'thrown' in outcome) this.#outcome ??= outcome;
    else this.#results.set(branch, outcome.value);
  }

  #step(branch: Waiting<unknown>, input: Outcome): Outcome | { readonly yielded: unknown } {
    this.#runner.isInBranch = true;
    try {
      const { done, value } = continued(branch, input);
      return done ? { value } : { yielded: value };
    } catch (thrown) {
      return { thrown };
    } finally {
      this.#runner.isInBranch = false;
    }
  }
}

function continued(branch: Waiting<unknown>, input: Outcome): IteratorResult<unknown> {
  if (input === ENDED) return branch.return(undefined);
  return 'thrown' in input ? branch.throw(input.thrown) : branch.next(input.value);
}
