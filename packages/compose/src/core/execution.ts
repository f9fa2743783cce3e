/**
 * Runs the generator of a task. A core's state must be plain data, so the task records each action and its result. The
 * live generator is only a cache. When the state is a copy, as in the explorer or after a snapshot, the history is replayed.
 */
import { fingerprint, isTroupeError, preview, TroupeError } from '@troupe/protocol';
import { Context, type Runner } from './context.ts';
import type { Waiting } from './definition.ts';
import { composeError } from './errors.ts';
import { has, mustBe } from './handlers.ts';
import { copy, failed, type HandlerReply } from './outcome.ts';
import { partReply, unpack, withData } from './part-values.ts';
import type { Action, Part, Program, Step, Task, Wait } from './state.ts';
import { copyData } from './table/values.ts';

/** Bounds a task's history, and ends a loop of calls that never leaves its member. */
const ACTIONS_MAX = 10_000;

const executions = new WeakMap<Map<number, Task>, Map<Task, Execution>>();

/** Runs a task until it has to wait or has ended. */
export function resume(step: Step, task: Task): Wait | HandlerReply {
  const { tasks } = step.state;
  let live = executions.get(tasks);
  if (live === undefined) executions.set(tasks, (live = new Map()));
  let execution = live.get(task);
  if (execution === undefined || step.out.buggify('protocol: replay a generator'))
    live.set(task, (execution = new Execution(step, task)));
  return execution.resume(step);
}

/** Removes a task. Its generator does not continue, as after a crash. */
export function discard({ state: { tasks } }: Step, task: Task): void {
  executions.get(tasks)?.delete(task);
  tasks.delete(task.number);
}

class Execution implements Runner {
  step: Step;
  readonly task: Task;
  #generator: Waiting<unknown> | undefined;
  #position = 0;
  /** The call that has been created and not yet waited for. */
  #created: Wait | undefined;
  /** A mistake that ends the task, even if the generator catches it. */
  #mistake: TroupeError | undefined;

  constructor(step: Step, task: Task) {
    this.step = step;
    this.task = task;
  }

  resume(step: Step): Wait | HandlerReply {
    this.step = step;
    try {
      return this.#run();
    } catch (error) {
      const missed = this.task.history[this.#position];
      const reply = failed(
        this.#mistake ?? (missed ? this.#differs(missed, `an exception (${error})`) : error),
        this.task.handler,
      );
      if (step.state.parts !== undefined && isTroupeError(error, 'TROUPE_REFUSED') && reply.error.code === error.code)
        return withData(reply.error, error.data);
      const isMisleading =
        promisesNoEffect(reply) && this.task.history.some((action) => mayHaveWritten(step.program, action));
      return isMisleading ? { error: { ...reply.error, kind: 'failed' } } : reply;
    }
  }

  create(wait: Wait): void {
    this.#mustHaveWaited();
    this.#created = wait;
  }

  perform<T>(input: readonly unknown[], effect: () => T): T {
    const action = this.#next(input);
    action.reply ??= { value: effect() };
    return (action.reply as { readonly value: T }).value;
  }

  #run(): Wait | HandlerReply {
    const { history } = this.task;
    let reply = history[this.#position - 1]?.reply;
    for (this.#generator ??= this.#start(); ; ) {
      const { done, value } = this.#generator.next(reply);
      if (this.#mistake !== undefined) throw this.#mistake;
      if (done) {
        this.#mustHaveWaited();
        const missed = history[this.#position];
        if (missed !== undefined) throw this.#differs(missed, 'a return');
        return { value: this.step.state.parts === undefined ? copy(value) : copyData(value, 'result') };
      }
      const wait = this.#created;
      if (wait === undefined || value !== wait) throw this.#invalid('used yield. Use yield* on a call or on sleep');
      this.#created = undefined;
      reply = this.#next(wait).reply;
      if (reply === null) return wait;
    }
  }

  #start(): Waiting<unknown> {
    const { on, timers } = this.step.program;
    const { handler, payload, isTimer } = this.task;
    const generator = (isTimer ? timers[handler]?.run : on[handler])?.(
      new Context(this),
      this.step.state.parts === undefined || isTimer ? copy(payload) : unpack(payload),
    ) as Waiting<unknown>;
    mustBe(typeof generator?.next === 'function', `'${handler}' to be a generator, or to return a call`, generator);
    return generator;
  }

  #next(input: Action['input']): Action {
    const { history } = this.task;
    if (this.#mistake !== undefined) throw this.#mistake;
    const recorded = history[this.#position++];
    if (recorded !== undefined && fingerprint(recorded.input) !== fingerprint(input))
      throw this.#differs(recorded, textOf(input));
    if (recorded !== undefined) return recorded;
    if (history.length >= ACTIONS_MAX)
      throw this.#invalid(`made more than ${ACTIONS_MAX} calls. Use a timer for endless work`);
    const action = { input, reply: null };
    history.push(action);
    return action;
  }

  #mustHaveWaited(): void {
    if (this.#created !== undefined)
      throw this.#invalid(`did not wait for '${nameOf(this.#created)}'. Put yield* before it, or use tell`);
  }

  #invalid(problem: string): TroupeError {
    return (this.#mistake ??= new TroupeError(
      'TROUPE_DEFINITION_INVALID',
      `The generator '${this.task.handler}' ${problem}.`,
    ));
  }

  #differs({ input }: Action, instead: string): TroupeError {
    const { handler } = this.task;
    const message = `The generator '${handler}' is not deterministic. With the same answers, ${textOf(input)} became ${instead}. Use only its arguments, and take time and randomness from its context.`;
    return (this.#mistake ??= composeError('TROUPE_PROTOCOL_NONDETERMINISTIC', message, { data: { handler } }));
  }
}

export const nameOf = ({ part, handler }: Wait): string => (part === undefined ? handler : `${part}.${handler}`);

/** These kinds tell a client that its request had no effect. */
const promisesNoEffect = (reply: HandlerReply | null): boolean =>
  reply !== null && 'error' in reply && (reply.error.kind === 'invalid' || reply.error.kind === 'overloaded');

function mayHaveWritten({ writes, parts }: Program, { input, reply }: Action): boolean {
  if (!('handler' in input)) return input[0] === 'tell';
  if (input.part === undefined) return has(writes, input.handler);
  return has((parts[input.part] as Part).definition.on, input.handler) && !promisesNoEffect(reply && partReply(reply));
}

const textOf = (input: Action['input']): string =>
  'handler' in input
    ? `${nameOf(input)}(${preview(input.part === undefined ? input.payload : unpack(input.payload))}) at [${input.members}]`
    : preview(input);
