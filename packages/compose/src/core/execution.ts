/**
 * Runs the generator of a task. A core's state must be plain data, so the task records each action and its result. The
 * live generator is only a cache. When the state is a copy, as in the explorer or after a snapshot, the history is replayed.
 */
import { isSameValue } from '@troupe/codec';
import { fingerprint, preview, TroupeError } from '@troupe/protocol';
import { handlerTiming } from '@troupe/protocol/internal';
import { NEXT_BRANCH } from './branches.ts';
import { carried, failedWithData } from './carried.ts';
import { Context, type Runner } from './context.ts';
import type { Waiting } from './definition.ts';
import { composeError } from './errors.ts';
import { has, mustBe } from './handlers.ts';
import { afterWrite, type HandlerReply } from './outcome.ts';
import { copyData, unpack } from './packing.ts';
import { partReply } from './part-values.ts';
import { cancelRound, startRound, testsOf } from './rounds.ts';
import type { Action, Cause, MemberState, Part, Program, Round, Step, Task, Wait, WaitTests } from './state.ts';

/** Bounds a task's history, and ends a loop of calls that never leaves its member. */
const ACTIONS_MAX = 10_000;
/** A simulation replays a longer history only at multiples of this length and at its end, or a polling loop would be slow. */
const REPLAY_EVERY = 31;
const ENDLESS = `made more than ${ACTIONS_MAX} calls. Use a timer for endless work`;
const IMPURE = 'used its context within until, where or same. Take the value before the wait, or pass { timeout }';
const SKIPPED_TESTS =
  ' A replay skips the functions of where, same and until, so they must not change a variable. Note rejected results in onRejected.';

const executions = new WeakMap<Map<number, Task>, Map<Task, Execution>>();

/** Runs a task until it has to wait or has ended. */
export function resume(step: Step, task: Task): Wait | HandlerReply {
  const live = executionsOf(step.state);
  let execution = live.get(task);
  const { length } = task.history;
  const mayReplay = length < REPLAY_EVERY || length % REPLAY_EVERY === 0;
  const isForced = execution !== undefined && mayReplay && step.out.buggify('protocol: replay a generator');
  if (execution === undefined || isForced) live.set(task, (execution = new Execution(step, task, isForced)));
  const result = execution.resume(step);
  if (mayReplay || !execution.isForced || !('value' in result)) return result;
  // No replay has checked the actions since the last multiple.
  live.set(task, (execution = new Execution(step, task)));
  return execution.resume(step);
}

function executionsOf({ tasks }: MemberState): Map<Task, Execution> {
  let live = executions.get(tasks);
  if (live === undefined) executions.set(tasks, (live = new Map()));
  return live;
}

/**
 * Returns the functions of a round's wait. Without `step`, it does not replay the task to find them. They are missing
 * after a replay that differed, and the task then fails when it is resumed.
 */
export function findTests(state: MemberState, round: Round, step?: Step): WaitTests | undefined {
  const task = state.tasks.get(round.task) as Task;
  const live = executionsOf(state);
  if (step !== undefined && !live.has(task)) live.set(task, new Execution(step, task)).get(task)?.resume(step);
  return live.get(task)?.tests?.get(round.branch ?? task.history.length - 1);
}

/** Removes a task. Its generator does not continue, as after a crash. */
export function discard({ state: { tasks } }: Step, task: Task): void {
  executions.get(tasks)?.delete(task);
  tasks.delete(task.number);
}

class Execution implements Runner {
  step: Step;
  readonly task: Task;
  /** Whether a simulation has forced this replay. */
  readonly isForced: boolean;
  isInBranch = false;
  isTesting = false;
  /** By the position of a wait in the history. */
  tests: Map<number, WaitTests | undefined> | undefined;
  #generator: Waiting<unknown> | undefined;
  #position = 0;
  /** The calls that have been created and not yet waited for. Only `parallel` and `race` need more than one. */
  #created: Wait | undefined;
  #moreCreated: Set<Wait> | undefined;
  /** The actions that only record which branch continued. */
  #uncounted = 0;
  /** A mistake that ends the task, even if the generator catches it. */
  #mistake: TroupeError | undefined;

  constructor(step: Step, task: Task, isForced = false) {
    this.step = step;
    this.task = task;
    this.isForced = isForced;
  }

  resume(step: Step): Wait | HandlerReply {
    this.step = step;
    const { task } = this;
    handlerTiming.timer?.enter(task.isTimer || task.cause ? titleOf(task) : task.handler, task.history.length > 0);
    try {
      return this.#run();
    } catch (error) {
      const missed = this.task.history[this.#position];
      const reply = failedWithData(
        this.#mistake ?? (missed ? this.#differs(missed, `an exception (${error})`) : error),
        this.task.handler,
        this.task.cause === undefined ? copyData : carried,
      );
      return this.task.history.some((action) => mayHaveWritten(step.program, action)) ? afterWrite(reply) : reply;
    } finally {
      handlerTiming.timer?.exit();
    }
  }

  create(wait: Wait): void {
    if (this.isTesting) throw this.invalid(IMPURE);
    if (this.#created === undefined) this.#created = wait;
    else if ((this.#moreCreated ??= new Set()).add(wait).size > ACTIONS_MAX) throw this.invalid(ENDLESS);
  }

  claim(wait: unknown): void {
    if (wait !== undefined && wait === this.#created) this.#created = undefined;
    else if (!this.#moreCreated?.delete(wait as Wait))
      throw this.invalid('used yield. Use yield* on a call or on sleep');
  }

  begin(wait: Wait): number {
    this.claim(wait);
    const position = this.#position;
    const isNew = position === this.task.history.length;
    this.#nextWait(wait);
    if (isNew) startRound(this.step, this.task, wait, position);
    return position;
  }

  cancel(position: number): void {
    cancelRound(this.step, this.task, this.task.branches?.get(position));
  }

  perform<T>(input: readonly unknown[], effect: () => T): T {
    if (this.isTesting) throw this.invalid(IMPURE);
    const action = this.#next(input);
    action.reply ??= { value: effect() };
    return (action.reply as { readonly value: T }).value;
  }

  #run(): Wait | HandlerReply {
    const { history } = this.task;
    let reply = history[this.#position - 1]?.reply;
    for (this.#generator ??= this.#start(); ;) {
      const { done, value } = this.#generator.next(reply);
      if (this.#mistake !== undefined) throw this.#mistake;
      if (done) {
        this.#mustHaveWaited();
        const missed = history[this.#position];
        if (missed !== undefined) throw this.#differs(missed, 'a return');
        return { value: this.task.cause === undefined ? copyData(value, 'result') : carried(value, 'result') };
      }
      const wait = value as Wait;
      if (wait === NEXT_BRANCH) this.#uncounted++;
      else this.claim(wait);
      this.#mustHaveWaited();
      reply = this.#nextWait(wait).reply;
      if (reply === null) return wait;
    }
  }

  #start(): Waiting<unknown> {
    const { on, timers } = this.step.program;
    const { handler, payload, isTimer, cause } = this.task;
    if (cause !== undefined) return react(this.step.program, handler, new Context(this), cause);
    const generator = (isTimer ? timers[handler]?.run : on[handler])?.(
      new Context(this),
      this.step.state.parts === undefined || isTimer ? copyData(payload) : unpack(payload),
    ) as Waiting<unknown>;
    mustBe(typeof generator?.next === 'function', `'${handler}' to be a generator, or to return a call`, generator);
    return generator;
  }

  #nextWait(wait: Wait): Action {
    if (wait.kind !== undefined) (this.tests ??= new Map()).set(this.#position, testsOf.get(wait));
    return this.#next(wait);
  }

  #next(input: Action['input']): Action {
    const { history } = this.task;
    if (this.#mistake !== undefined) throw this.#mistake;
    const recorded = history[this.#position++];
    if (recorded !== undefined && !isSameInput(recorded.input, input)) throw this.#differs(recorded, textOf(input));
    if (recorded !== undefined) return recorded;
    if (history.length - this.#uncounted >= ACTIONS_MAX) throw this.invalid(ENDLESS);
    const action = { input, reply: null };
    history.push(action);
    return action;
  }

  #mustHaveWaited(): void {
    const wait = this.#created ?? this.#moreCreated?.values().next().value;
    if (wait !== undefined) throw this.invalid(`did not wait for '${nameOf(wait)}'. Put yield* before it, or use tell`);
  }

  invalid(problem: string): TroupeError {
    return (this.#mistake ??= new TroupeError(
      'TROUPE_DEFINITION_INVALID',
      `The generator '${this.task.handler}' ${problem}.`,
    ));
  }

  #differs({ input }: Action, instead: string): TroupeError {
    const { handler, history } = this.task;
    const hasTests = history.some(
      ({ input }) => 'kind' in input && (input.kind === 'tested' || input.kind === 'until'),
    );
    const message = `The generator '${handler}' is not deterministic. With the same answers, ${textOf(input)} became ${instead}. Use only its arguments, and take time and randomness from its context.${hasTests ? SKIPPED_TESTS : ''}`;
    return (this.#mistake ??= composeError('TROUPE_PROTOCOL_NONDETERMINISTIC', message, { data: { handler } }));
  }
}

/** Runs the generator in `start` or `upon`. A function that has nothing to wait for may return nothing instead. */
function* react({ start, upon }: Program, handler: string, context: Context, cause: Cause): Waiting<unknown> {
  let generator: unknown;
  if (cause.kind === 'start') generator = start?.(context, undefined);
  else if (cause.kind === 'indication') generator = upon?.[handler]?.(context, unpack(cause.indication));
  else
    generator = upon?.[handler]?.(context, copyData(cause.call.payload), {
      from: cause.from,
      result: copyData(cause.result),
    });
  const isValid = generator === undefined || typeof (generator as Waiting<unknown>)?.next === 'function';
  mustBe(isValid, `'${handler}' to be a generator, or to return a call or nothing`, generator);
  const value = generator === undefined ? undefined : yield* generator as Waiting<unknown>;
  if (cause.kind !== 'call') return undefined;
  return value === undefined ? copyData(cause.result) : value;
}

/** Names a task in reports. */
export function titleOf({ handler, isTimer, cause }: Task): string {
  if (cause === undefined) return `${isTimer ? 'timer' : 'request'} ${handler}`;
  return cause.kind === 'start' ? handler : `upon ${handler}`;
}

export const nameOf = ({ part, handler }: Wait): string => (part === undefined ? handler : `${part}.${handler}`);

/** These kinds tell a client that its request had no effect. */
const promisesNoEffect = (reply: HandlerReply | null): boolean =>
  reply !== null && 'error' in reply && (reply.error.kind === 'invalid' || reply.error.kind === 'overloaded');

export function mayHaveWritten(
  { writes, volatileWrites, upon = {}, parts }: Program,
  { input, reply }: Action,
): boolean {
  if (!('handler' in input)) {
    // The result of a `send` that has failed is the member that was behind.
    const isSent = input[0] === 'send' && !(reply !== null && 'value' in reply && reply.value !== undefined);
    return isSent || input[0] === 'tell' || input[0] === 'indicate';
  }
  const { handler, part, kind } = input;
  if (part === undefined)
    return kind !== 'until' && [writes, volatileWrites, upon].some((table) => has(table, handler));
  const { definition } = parts[part] as Part;
  return !definition || (has(definition.on, handler) && !promisesNoEffect(reply && partReply(reply)));
}

const payloadOf = ({ part, payload }: Wait): unknown => (part === undefined ? copyData(payload) : unpack(payload));
const decoded = (input: Action['input']): object =>
  'handler' in input ? { ...input, payload: payloadOf(input) } : input.map((part) => copyData(part));

/** A copy of the state may have lost null prototypes, which the fingerprint ignores. Equal values may differ in their bytes. */
const isSameInput = (a: Action['input'], b: Action['input']): boolean =>
  fingerprint(a) === fingerprint(b) || isSameValue(decoded(a), decoded(b));

const textOf = (input: Action['input']): string =>
  'handler' in input ? `${nameOf(input)}(${preview(payloadOf(input))}) at [${input.members}]` : preview(decoded(input));
