/** The workflow that performs a generated program. It keeps a trace of what it has seen, which its steps report. */
import { currentProcess } from '@troupe/actors/host';
import { defineWorkflow, type Flow, type StepAttempt, StepRejection, type Workflow } from '@troupe/workflow';
import type { Leaf, Operation, Program, Step } from './generate.ts';
import type { Observer } from './observer.ts';

export interface Input {
  readonly program: Program;
  readonly generation: number;
  readonly trace: readonly string[];
}

const RETRY = { attempts: 2, backoff: { min: 30, max: 60 } };

/** The observer of each simulated process. */
export const observers: WeakMap<object, Observer> = new WeakMap();
const observer = (): Observer => observers.get(currentProcess()?.launcher as object) as Observer;

export const inputOf = (program: Program): Input => ({ program, generation: 0, trace: [] });

export const Interpreter: Workflow<Input, string[]> = defineWorkflow(
  import.meta,
  'Interpreter',
  async (flow, input: Input) => {
    const { program, generation } = input;
    const execution = new Execution(flow, input);
    await execution.perform(program.generations[generation] as Operation);
    const trace = [...execution.trace];
    if (generation + 1 < program.generations.length)
      return await flow.continueAsNew({ program, generation: generation + 1, trace });
    if (program.fails) throw new RangeError('The program fails.');
    return trace;
  },
  { parkOnError: false },
);

/** Returns the texts with which an operation may end. */
function outcomesOf(leaf: Leaf): string[] {
  if (leaf.kind === 'child') return [leaf.program.fails ? 'TROUPE_WORKFLOW_FAILED' : 'completed'];
  if (leaf.kind !== 'step') return leaf.kind === 'sleep' ? ['undefined'] : [leaf.name, 'TROUPE_WORKFLOW_EVENT_TIMEOUT'];
  return [{ none: leaf.name, flaky: leaf.name, broken: `RangeError ${leaf.name}`, rejected: 'rejected' }[leaf.trouble]];
}

const valueText = (value: unknown): string => (Array.isArray(value) ? 'completed' : String(value));

function errorText(error: Error & { readonly code?: string; readonly origin?: string }): string {
  if (error instanceof RangeError) return `RangeError ${Reflect.get(error, 'origin')}`;
  return error instanceof StepRejection ? 'rejected' : (error.code ?? error.message);
}

class Execution {
  readonly trace: string[];
  readonly #flow: Flow;
  readonly #generation: number;
  #calls = 0;

  constructor(flow: Flow, { trace, generation }: Input) {
    this.trace = [...trace];
    this.#flow = flow;
    this.#generation = generation;
  }

  async perform(operation: Operation): Promise<unknown> {
    const flow = this.#flow;
    switch (operation.kind) {
      case 'random':
        return this.#note(`random ${flow.random()}`);
      case 'sequence':
        for (const part of operation.parts) await this.perform(part);
        return;
      case 'all':
        return await Promise.all(operation.parts.map((part) => this.perform(part)));
      case 'Promise.race':
        return this.#note(`won ${await Promise.race(operation.parts.map((part) => this.#watch(part)))}`);
      case 'flow.race': {
        const text = await flow.race(operation.parts.map((part) => this.#begin(part))).then(valueText, errorText);
        observer().expect(`a race of ${flow.id}`, text, operation.parts.flatMap(outcomesOf));
        return this.#note(`won ${text}`);
      }
      default:
        return await this.#watch(operation);
    }
  }

  #note(text: string): void {
    this.trace.push(`${text} at ${this.#flow.now()}`);
    this.#flow.setProgress(this.trace);
  }

  /** It returns a promise of `flow`, so that a race of them allows a wait beside it. */
  #watch(leaf: Leaf): Promise<string> {
    const before = this.#flow.now();
    return this.#begin(leaf)
      .then(valueText, errorText)
      .then((text) => this.#onEnd(leaf, before, text));
  }

  #onEnd(leaf: Leaf, before: number, text: string): string {
    observer().expect(leaf.name, text, outcomesOf(leaf));
    const hasTimedOut = leaf.kind === 'sleep' || (leaf.kind === 'wait' && text !== leaf.name);
    if (hasTimedOut && this.#flow.now() < before + leaf.ticks) observer().problems.push(`${leaf.name} ends early`);
    this.#note(`${leaf.name} ends with ${text}`);
    return leaf.name;
  }

  #begin(leaf: Leaf): Promise<unknown> {
    const flow = this.#flow;
    if (leaf.kind === 'child')
      return flow.child(leaf.name, Interpreter, inputOf(leaf.program), { id: leaf.program.name });
    if (leaf.kind !== 'step')
      return leaf.kind === 'sleep' ? flow.sleep(leaf.ticks) : flow.waitFor(leaf.name, { timeout: leaf.ticks });
    const call = { id: flow.id, name: leaf.name, generation: this.#generation, position: this.#calls++ };
    const trace = [...this.trace];
    const action = (context: StepAttempt): Promise<string> => {
      observer().onAttempt(call, context, trace);
      return attempt(leaf, context);
    };
    return flow.step(leaf.name, action, { retry: RETRY, compensate: ({ result }) => observer().onUndo(call, result) });
  }
}

async function attempt({ name, ticks, trouble }: Step, { ctx, attempt }: StepAttempt): Promise<string> {
  if (ticks > 0) await ctx.sleep(ticks);
  if (trouble === 'none' || (trouble === 'flaky' && attempt > 1)) return name;
  observer().onFailure(name, trouble === 'rejected');
  throw trouble === 'rejected'
    ? new StepRejection('rejected')
    : Object.assign(new RangeError('broken'), { origin: name });
}
