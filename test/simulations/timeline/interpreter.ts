/** Defines a real workflow that runs generated programs, and records what its steps see. */
import { type AnyWorkflow, defineWorkflow, type Flow, type StepAttempt, StepRejection } from '@troupe/workflow';
import { codeOf } from '../model/run.ts';
import { expand, inputOf, textOf } from './inputs.ts';
import {
  type Call,
  type Callback,
  type Deployment,
  type Input,
  type Instruction,
  isCall,
  isPresent,
  type Join,
  nextBehaviour,
  OTHER_TICKS,
  type Settings,
  type Statement,
  type Work,
} from './program.ts';

/** What outlives a deployment. */
export interface Environment {
  readonly name: string;
  readonly programs: readonly (readonly Instruction[])[];
  readonly starts: Map<string, number>;
  record(subject: string, value: unknown): void;
  sleep(ticks: number): Promise<void>;
}

export function defineInterpreter(environment: Environment, deployment: Deployment, settings: Settings): AnyWorkflow {
  const { retention, limit, limitPerKey, invalidTenant, parkOnError } = settings;
  const key = ({ tenant }: Input): string => (tenant === invalidTenant ? (undefined as never) : tenant);
  const workflow: AnyWorkflow = defineWorkflow(
    import.meta,
    environment.name,
    (flow, { program }: Input) => new Interpreter(environment, deployment, workflow, flow).run(program),
    {
      retention,
      concurrency: limitPerKey === Infinity ? limit : { limit, limitPerKey, key },
      ...(parkOnError !== undefined && { parkOnError }),
    },
  );
  return workflow;
}

/** Returns the codes of an error and its cause. A `!` marks an error that has kept its class and fields. */
export function errorText(error: unknown): string {
  if (error instanceof AggregateError) return 'AggregateError';
  const parts = [error, (error as Error).cause].filter((each) => each !== undefined);
  return parts.map((each) => codeOf(each) + (each instanceof RangeError && 'detail' in each ? '!' : '')).join(' < ');
}

const coded = (code: string, options?: ErrorOptions): Error => Object.assign(new Error(code, options), { code });
const retryOf = ({ attempts, backoff }: Work) => ({ attempts, backoff: { min: backoff, jitter: 0 } });

function rethrow(error: unknown): never {
  throw error;
}

function withCallback(promise: Promise<unknown>, callback: Callback): Promise<unknown> {
  if (callback === 'then') return promise.then(String);
  if (callback === 'finally') return promise.finally(() => {});
  if (callback === 'both') return promise.then(String, (error) => rethrow(error));
  return callback === 'catch' ? promise.catch(rethrow) : promise;
}

class Interpreter {
  readonly #environment: Environment;
  readonly #deployment: Deployment;
  readonly #workflow: AnyWorkflow;
  readonly #flow: Flow;
  readonly #variables = new Map<string, Promise<unknown>>();
  readonly #trace: string[] = [];

  constructor(environment: Environment, deployment: Deployment, workflow: AnyWorkflow, flow: Flow) {
    this.#environment = environment;
    this.#deployment = deployment;
    this.#workflow = workflow;
    this.#flow = flow;
  }

  async run(program: number): Promise<unknown> {
    for (const each of this.#environment.programs[program] ?? []) {
      if (!isPresent(each, this.#deployment)) continue;
      if (isCall(each)) this.#variables.set(each.variable, this.#call(each));
      else if (each.kind === 'join') this.#note(await this.#join(each));
      else if (each.kind === 'return') return expand(each.output);
      else if (each.kind === 'continue') return await this.#flow.continueAsNew(inputOf(each.input));
      else if (each.kind !== 'await other') this.#perform(each);
      else this.#note(String(await this.#environment.sleep(OTHER_TICKS)));
    }
    return undefined;
  }

  #note(text: string): void {
    this.#trace.push(`${text} at ${this.#flow.now()}`);
    this.#flow.setProgress(this.#trace);
  }

  #perform(statement: Statement): unknown {
    const flow = this.#flow;
    switch (statement.kind) {
      case 'observe':
        return (async () => await this.#variables.get(statement.variable))().catch(() => {});
      case 'version': {
        const version = flow.version(statement.name, statement.latest[this.#deployment.index]);
        this.#note(`version ${version}`);
        return version > 0 && this.#call(statement.guarded);
      }
      case 'unknown child':
        return flow.child('unknown', { ...this.#workflow, name: 'Unknown' }, undefined);
      case 'invalid race':
        return flow.race([Promise.resolve()]);
      case 'large progress':
        return flow.setProgress(' '.repeat(2 ** 16));
      default:
        throw statement.kind === 'bug' ? coded('BUG') : new StepRejection('rejected');
    }
  }

  async #join({ by, members, onError }: Join): Promise<string> {
    const promises = members.map(({ variable, callback }) =>
      withCallback(this.#variables.get(variable) as Promise<unknown>, callback),
    );
    try {
      if (by === 'all') return (await Promise.all(promises)).map(textOf).join();
      if (by === 'allSettled')
        return `${(await Promise.allSettled(promises)).filter(({ status }) => status === 'rejected').length} rejected`;
      if (by === 'await') return textOf(await promises[0]);
      return textOf(
        await (by === 'any'
          ? Promise.any(promises)
          : by === 'race'
            ? Promise.race(promises)
            : this.#flow.race(promises)),
      );
    } catch (cause) {
      if (onError === 'catch' || by === 'any') return errorText(cause);
      throw onError === 'wrap' ? coded('WRAPPED', { cause }) : cause;
    }
  }

  #call({ kind, name, ticks, heartbeatTimeout, action, undo, child, result }: Call): Promise<unknown> {
    const flow = this.#flow;
    const timeout = ticks === undefined ? {} : { timeout: ticks };
    if (kind === 'random') return Promise.resolve(flow.random());
    if (kind === 'sleep') return flow.sleep(ticks as number);
    if (kind === 'wait') return flow.waitFor(name, timeout);
    const undoOptions = undo &&
      isPresent(undo, this.#deployment) && {
        compensationRetry: retryOf(undo),
        compensate: (context: StepAttempt & { readonly result: unknown }) =>
          this.#attempt('compensation', undo, context, textOf(context.result)),
      };
    if (child !== undefined) {
      const id = child.id === undefined ? {} : { id: child.id };
      if (child.isDetached) return flow.begin(name, this.#workflow, inputOf(child.input), id);
      return flow.child(name, this.#workflow, inputOf(child.input), { ...id, ...undoOptions });
    }
    const options = {
      ...timeout,
      ...(heartbeatTimeout && { heartbeatTimeout }),
      retry: retryOf(action as Work),
      ...undoOptions,
    };
    return flow.step(name, (context) => this.#attempt(kind, action as Work, context, result as string), options);
  }

  async #attempt(kind: string, work: Work, context: StepAttempt, result: string): Promise<unknown> {
    const { record, starts } = this.#environment;
    const { attempt, checkpoint, ctx, signal, heartbeat } = context;
    const subject = `${kind} ${textOf(context.key)}`;
    const { pauses, savesCheckpoints, failsDuringSave, outcome, ignoresAbort } = nextBehaviour(starts, subject, work);
    record(`start of ${subject}`, { attempt, checkpoint, result });
    try {
      for (const [index, pause] of pauses.entries()) {
        if (index > 0 && savesCheckpoints) await saveCheckpoint(context, `${attempt}.${index}`, pause % 3);
        else if (index > 0) await heartbeat();
        await ctx.sleep(pause);
      }
    } catch (error) {
      const reason = /^TROUPE_WORKFLOW_/.test(codeOf(signal.reason)) ? codeOf(signal.reason) : undefined;
      record(`abort of ${subject}`, {
        reason,
        rejectsHeartbeat: await heartbeat().catch((each) => each === signal.reason),
      });
      if (ignoresAbort && reason !== undefined) return 'too late';
      throw error;
    }
    if (failsDuringSave) {
      void heartbeat('outdated');
      await Promise.resolve();
      void heartbeat(`${attempt}.${pauses.length}`);
    }
    if (outcome === 'rejection') throw new StepRejection('rejected');
    if (outcome === 'calls flow') await this.#flow.sleep(1);
    if (outcome === 'stray rejection') void Promise.reject(coded('STRAY'));
    if (outcome === 'error' || outcome === 'large error')
      throw Object.assign(new RangeError('failed'), {
        code: 'FAILED',
        detail: ' '.repeat(outcome === 'error' ? 1 : 20_000),
      });
    return outcome === 'unstorable' ? () => {} : expand(result);
  }
}

/** Only the last of several checkpoints counts, whether or not the save of an earlier one has begun. */
async function saveCheckpoint({ heartbeat }: StepAttempt, checkpoint: string, earlier: number): Promise<void> {
  for (let count = 0; count < earlier; count++) {
    if (count > 0) await Promise.resolve();
    void heartbeat('outdated');
  }
  await heartbeat(checkpoint);
}
