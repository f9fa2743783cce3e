/** Runs one attempt of an action or a compensation. */
import type { Context } from '@troupe/actors';
import type { AttemptOutcome, Invocation, StepError } from '../index.ts';
import type { CompensationContext, DefinedStep } from './steps.ts';
import { decodeValue, encodeValue } from './values.ts';
import { resultsOf } from './view.ts';

/** Longer error messages are cut before they are stored. */
const MESSAGE_LENGTH_MAX = 1_000;

/** The parts of a step's context that all attempts of one orchestrator share. */
export interface Surroundings {
  readonly epoch: number;
  readonly env: unknown;
  readonly ctx: Context;
}

export class Attempt {
  readonly #controller = new AbortController();
  /** Never rejects. */
  readonly outcome: Promise<AttemptOutcome>;

  constructor(step: DefinedStep, invocation: Invocation, surroundings: Surroundings) {
    this.outcome = run(step, invocation, surroundings, this.#controller);
  }

  abort(reason: Error): void {
    this.#controller.abort(reason);
  }
}

async function run(
  { name, stage, functions }: DefinedStep,
  { saga, step, phase, key, attempt }: Invocation,
  { epoch, env, ctx }: Surroundings,
  controller: AbortController,
): Promise<AttemptOutcome> {
  try {
    const context: CompensationContext<unknown, unknown, unknown, unknown> = {
      id: saga.id,
      data: decodeValue(saga.data),
      results: resultsOf(saga.steps.filter((other) => other.stage < stage)),
      result: decodeValue(saga.steps[step]?.result ?? null),
      key,
      attempt,
      epoch,
      env,
      ctx,
      // A signal is slow to create, and many steps never use it.
      get signal() {
        return controller.signal;
      },
    };
    if (phase === 'compensation') {
      await functions.compensate?.(context);
      return { kind: 'succeeded', result: null };
    }
    const result = await functions.action(context);
    return { kind: 'succeeded', result: result === undefined ? null : encodeValue(`the result of '${name}'`, result) };
  } catch (thrown) {
    const error = describe(thrown);
    return { kind: error.code === 'TROUPE_SAGA_STEP_REJECTED' ? 'rejected' : 'failed', error };
  }
}

function describe(thrown: unknown): StepError {
  const clean = (text: string): string => text.slice(0, MESSAGE_LENGTH_MAX).toWellFormed();
  try {
    const { message = thrown, code } = Object(thrown) as { message?: unknown; code?: unknown };
    return { message: clean(String(message)), code: typeof code === 'string' ? clean(code) : null };
  } catch {
    return { message: 'The step threw a value that cannot be converted to a string.', code: null };
  }
}
