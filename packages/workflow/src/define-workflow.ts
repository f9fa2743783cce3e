/** Workflow definitions. Each is also the definition of the entities that are its runs. */

import { isDeepStrictEqual } from 'node:util';
import { actorError, mustHaveOnly } from '@troupe/actors';
import type { AnyEntityDefinition, EntityContext } from '@troupe/entity';
import { decodeOn, defineEntityIn, kernelOf, messageRetries, tellReliably } from '@troupe/entity/extension';
import { nameOf, storeError, workflowError } from './errors.ts';
import type { AnyWorkflow, Flow, Workflow } from './flow.ts';
import { type Turn, turnKey } from './history.ts';
import { mustBeDuration } from './limits.ts';
import { RULES } from './rules.ts';
import { Run } from './run.ts';
import { hasOutcome, notFound, type Parent, type RunProtocol, type RunState, runRef } from './run-state.ts';
import { interruptAttempts, isInFlight, onReports } from './steps.ts';

/** Options of `defineWorkflow`. */
export interface WorkflowOptions {
  /** How long a run is kept after it has ended, in milliseconds. It may be Infinity. @default 604800000 (seven days) */
  readonly retention?: number;
}

type Context = EntityContext<RunState>;
type Payload<Kind extends keyof RunProtocol> = Parameters<RunProtocol[Kind]>[0];

const RETENTION_DEFAULT = 7 * 24 * 3_600_000;
/** How long a run that has nothing to do stays in memory, in milliseconds. */
const IDLE = 1_000;
/** A run is parked when this many consecutive attempts of a wake-up or a message have ended their thread or thrown. */
const FAILURES_MAX = 6;

const entities = new WeakMap<AnyWorkflow, AnyEntityDefinition>();

/** Returns undefined for anything but a workflow. */
export const entityOf = (workflow: AnyWorkflow): AnyEntityDefinition | undefined => entities.get(workflow);

/**
 * Defines a workflow: an async function whose progress is recorded, so that it continues after a restart. Call it at the
 * top level of a module, and pass the result to `start`.
 *
 * @param meta The module's `import.meta`.
 * @param name The name under which its runs are stored: up to 128 letters, digits, dots, dashes or underscores.
 * @throws TROUPE_DEFINITION_INVALID, TROUPE_OPTION_INVALID
 * @example
 * ```ts
 * export const Signup = defineWorkflow(import.meta, 'Signup', async (flow, email: string) => {
 *   await flow.step('welcome', ({ key }) => sendMail(email, 'Welcome', key));
 *   await flow.sleep(24 * 3_600_000);
 *   await flow.step('tips', ({ key }) => sendMail(email, 'Three tips', key));
 * });
 * ```
 */
export function defineWorkflow<Input = undefined, Output = void>(
  meta: Pick<ImportMeta, 'url'>,
  name: string,
  run: (flow: Flow, input: Input) => Promise<Output>,
  options: WorkflowOptions = {},
): Workflow<Input, Output> {
  if (typeof run !== 'function')
    throw actorError(
      'TROUPE_DEFINITION_INVALID',
      `Cannot define the workflow ${String(name).slice(0, 128)}: expected an async function as the third argument.`,
    );
  mustHaveOnly('a workflow', options, ['retention']);
  const { retention = RETENTION_DEFAULT } = options;
  mustBeDuration('retention', retention, 1_000);
  const workflow = { name, url: meta?.url, run };
  entities.set(workflow, defineRuns(meta, workflow, retention));
  return workflow;
}

function defineRuns(meta: Pick<ImportMeta, 'url'>, workflow: AnyWorkflow, retention: number): AnyEntityDefinition {
  const { name } = workflow;
  const change = (state: RunState, ctx: Context, apply: (run: Run) => void): Promise<void> => {
    const run = new Run(workflow, retention, state, ctx);
    apply(run);
    if (state.endedAt === undefined && (ctx.reminder?.attempt ?? messageRetries(ctx)) > FAILURES_MAX) {
      const message = 'The function ended its thread repeatedly, or its progress could not be stored. Check the log.';
      run.park(storeError(workflowError('TROUPE_WORKFLOW_STEP_CRASHED', message)));
    }
    return run.advance();
  };
  const finished = ({ status }: RunState, { key }: Context, action: string): Error =>
    workflowError('TROUPE_WORKFLOW_FINISHED', `Cannot ${action} ${nameOf(name, key)}: its status is '${status}'.`, {
      status,
    });
  const stop = (status: 'cancelled' | 'terminated') => (state: RunState, parent: Parent | undefined, ctx: Context) => {
    if (parent !== undefined && (!isDeepStrictEqual(parent, state.parent) || state.endedAt !== undefined)) return;
    if (state.turns === 0) throw notFound(name, ctx.key);
    if (state.status === 'completed') throw finished(state, ctx, status === 'cancelled' ? 'cancel' : 'terminate');
    if (state.endedAt !== undefined) return;
    const code = status === 'cancelled' ? 'TROUPE_WORKFLOW_CANCELLED' : 'TROUPE_WORKFLOW_TERMINATED';
    return change(state, ctx, (run) => run.unwind(status, storeError(workflowError(code, `The run was ${status}.`))));
  };

  async function beginAgain({ input, parent }: Payload<'begin'>, ctx: Context): Promise<void> {
    const kernel = kernelOf(ctx);
    const conflict = (reason: string): Error =>
      workflowError('TROUPE_WORKFLOW_ID_CONFLICT', `The run ${nameOf(name, ctx.key)} ${reason}. Use another id.`, {
        workflow: name,
        id: ctx.key,
      });
    // The message of a parent arrives once, so the existing run is not the child that it asks for.
    if (parent !== undefined)
      return tellReliably(ctx, runRef(kernel, parent.workflow, parent.id), 'childEnded', {
        parent,
        error: storeError(conflict('was started by another call, and its retention has not ended')),
      });
    const { value } = ((await ctx.items.get(turnKey(0))) as Turn).input as { readonly value: Uint8Array };
    if (!isDeepStrictEqual(decodeOn(kernel, 'workflow', value), decodeOn(kernel, 'workflow', input)))
      throw conflict('exists with another input');
  }

  return defineEntityIn('workflow', meta, name, {
    init: (): RunState => ({
      status: 'running',
      startedAt: 0,
      revision: 0,
      turns: 0,
      applied: 0,
      entries: 0,
      bytes: 0,
      pending: [],
    }),
    idle: IDLE,
    readOnly: ['get', 'items'],
    hooks: {
      releasing(state, ctx) {
        if (!state.pending.some(isInFlight)) return;
        const run = new Run(workflow, retention, state, ctx);
        interruptAttempts(run);
        run.wait();
      },
    },
    on: {
      begin(state, message: Payload<'begin'>, ctx: Context) {
        if (RULES.isRepeatedStart(state.turns > 0)) return beginAgain(message, ctx);
        return change(state, ctx, (run) => {
          state.startedAt = run.now;
          if (message.parent !== undefined) state.parent = message.parent;
          run.add({ type: 'start', value: message.input });
          run.count('started');
        });
      },
      event(state, { name: event, value }: Payload<'event'>, ctx: Context) {
        if (state.turns === 0) throw notFound(name, ctx.key);
        if (state.endedAt !== undefined || state.ending !== undefined) throw finished(state, ctx, `send '${event}' to`);
        return change(state, ctx, (run) => {
          run.mustFitHistory(1, value.length);
          state.entries++;
          run.fireTimers();
          run.add({ type: 'event', name: event, value });
        });
      },
      cancel: stop('cancelled'),
      terminate: stop('terminated'),
      async retry(state, _none: undefined, ctx: Context) {
        if (state.turns === 0) throw notFound(name, ctx.key);
        if (state.parked === undefined) return false;
        state.parked = undefined;
        for (const pending of state.pending) {
          if (!isInFlight(pending)) delete pending.progress;
          if (pending.kind === 'compensation' && !isInFlight(pending)) pending.failures = 0;
        }
        await change(state, ctx, () => {});
        return true;
      },
      report: (state, report: Payload<'report'>, ctx: Context) =>
        state.pending.length === 0 ? undefined : change(state, ctx, (run) => onReports(run, report)),
      admit(state, { index, isAlone }: Payload<'admit'>) {
        const pending = state.pending.find((each) => each.index === index && each.isHeld);
        if (pending !== undefined)
          Object.assign(pending, { isHeld: false, progress: { ...pending.progress, isAlone } });
      },
      childEnded(state, { parent, value, error }: Payload<'childEnded'>, ctx: Context) {
        const pending = state.pending.find(({ index, child }) => index === parent.index && child !== undefined);
        if (pending === undefined || parent.startedAt !== state.startedAt) return;
        const failure = error && { error: { ...error, step: pending.name }, hasNoEffect: true };
        return change(state, ctx, (run) => {
          run.fireTimers();
          run.settle({ type: 'outcome', index: parent.index, value, ...failure });
        });
      },
      wake: (state, _none: undefined, ctx: Context) => change(state, ctx, () => {}),
      expire: (_state, _none: undefined, ctx: Context) => ctx.erase(),
      get: (state) => state,
      items: (_state, after: string | undefined, ctx: Context) => ctx.items.range({ after }),
      async *outcome(_state, _none: undefined, ctx: Context): AsyncGenerator<RunState> {
        for await (const state of ctx.changes()) if (hasOutcome(state)) return yield state;
      },
    },
  });
}
