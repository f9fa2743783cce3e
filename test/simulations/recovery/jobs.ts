/** Workflows whose steps are long, fail or time out, and the record of their attempts. */
import { currentProcess } from '@troupe/actors/host';
import { defineEntity, type EntityDefinition } from '@troupe/entity';
import { TroupeError } from '@troupe/protocol';
import { defineWorkflow, type StepAttempt, StepRejection, type Workflow } from '@troupe/workflow';
import { codeOf, type Run } from '../model/run.ts';
import { currentRun } from '../model/simulation.ts';

export const TROUBLES = ['error', 'timeout', 'outage', 'revoked', 'lost call', 'other outage'] as const;
export type Trouble = (typeof TROUBLES)[number];

export interface Plan {
  /** Whether the step or its compensation does the long work. */
  readonly phase: 'step' | 'compensation';
  readonly ticks: number;
  /** How the first attempts fail. */
  readonly troubles: readonly Trouble[];
  readonly hasOwnAttempts: boolean;
  /** Whether its attempts only send a first heartbeat, and so never notice an abort. */
  readonly ignoresSignal: boolean;
}

export interface Attempt {
  readonly process: string;
  readonly number: number;
  readonly uniqueKey: string;
  readonly startedAt: number;
  /** Infinity while it runs. */
  endedAt: number;
  /** Until when the next attempt may wait, as a suspect or in a parked run. */
  heldUntil?: number;
  outcome?: Trouble | 'success' | 'aborted' | 'killed';
}

export interface Job extends Plan {
  readonly id: string;
  readonly begunAt: number;
  readonly attempts: Attempt[];
  cancelledAt?: number;
  isTerminated?: boolean;
  /** When the compensation of a cancelled step first began. */
  undoneAt?: number;
}

export const jobsOf: WeakMap<Run, Map<string, Job>> = new WeakMap();
export const TIMEOUT = 4_000;
export const SHORT_TICKS = 350;

const CONFLICT = 'TROUPE_ENTITY_REQUEST_ID_CONFLICT';
const ERRORS: Record<Exclude<Trouble, 'timeout'>, () => Error> = {
  error: () => new Error('failed on request'),
  outage: () => new TroupeError('TROUPE_ENTITY_OUTCOME_UNKNOWN', 'down'),
  revoked: () => new TroupeError('TROUPE_REVOKED', 'revoked', { data: { handler: 'other' } }),
  'lost call': () =>
    new TroupeError('TROUPE_ENTITY_OUTCOME_UNKNOWN', 'lost', { cause: new TroupeError('TROUPE_NODE_DOWN', 'down') }),
  'other outage': () => new TroupeError('TROUPE_RAFT_NO_LEADER', 'down'),
};

/** It rejects a request id that is used again with another text. */
export const Echo: EntityDefinition<{ echo(text: string): string }> = defineEntity(import.meta, 'Echo', {
  init: () => ({ count: 0 }),
  idle: 1_000,
  on: {
    echo(state, text: string) {
      state.count++;
      return text;
    },
  },
});

export const Work: Workflow<Plan, string> = defineWorkflow(import.meta, 'Work', async (flow, plan: Plan) => {
  const retry = plan.hasOwnAttempts ? { attempts: 20 } : {};
  const job = jobsOf.get(currentRun())?.get(flow.id) as Job;
  const work = (context: StepAttempt) => perform(job, context);
  const undo = (): number => (job.undoneAt ??= currentRun().world.now);
  const timeout = plan.troubles.includes('timeout') ? TIMEOUT : Infinity;
  const options = { timeout, retry, compensationRetry: retry };
  if (plan.phase === 'step') return await flow.step('work', work, { ...options, compensate: undo });
  await flow.step('work', () => {}, { ...options, compensate: work });
  throw new StepRejection('failed on request');
});

async function perform(job: Job, context: StepAttempt): Promise<string> {
  const { attempt: number, uniqueKey, ctx } = context;
  const { world } = currentRun();
  const trouble = job.troubles[job.attempts.filter(({ outcome }) => TROUBLES.includes(outcome as Trouble)).length];
  const { name: process } = currentProcess() as unknown as { readonly name: string };
  const attempt: Attempt = { process, number, uniqueKey, startedAt: world.now, endedAt: Infinity };
  const end = (outcome: Attempt['outcome']): unknown =>
    attempt.outcome ?? Object.assign(attempt, { outcome, endedAt: world.now });
  job.attempts.push(attempt);
  if (job.ignoresSignal) {
    void context.heartbeat();
    await world.sleep(job.ticks);
    end('success');
    return job.id;
  }
  const { signal } = context;
  signal.addEventListener('abort', () =>
    end(codeOf(signal.reason) === 'TROUPE_WORKFLOW_STEP_TIMEOUT' ? 'timeout' : 'aborted'),
  );
  await ctx.sleep(trouble === 'timeout' ? 100 * TIMEOUT : trouble === 'lost call' ? SHORT_TICKS : job.ticks);
  end(trouble ?? 'success');
  if (trouble !== undefined && trouble !== 'timeout') throw ERRORS[trouble]();
  return job.id;
}

export interface Family {
  /** The number of children at each further depth. */
  readonly widths: readonly number[];
  readonly payload: string;
}

/** Passes a payload down, and twice that payload up. Large ones fill the outbox, and must be fetched. */
export const Tree: Workflow<Family, string> = defineWorkflow(
  import.meta,
  'Tree',
  async (flow, { widths: [length = 0, ...widths], payload }: Family) => {
    const children = Array.from({ length }, (_, index) => flow.child(`child ${index}`, Tree, { widths, payload }));
    await flow.sleep(700);
    const outputs = await Promise.all(children);
    return outputs.every((output) => output === payload + payload) ? payload + payload : 'wrong';
  },
);

/** Its step and its compensation use request ids that contain their shared key, between a prefix and a suffix. */
export const Refund: Workflow<readonly string[], never> = defineWorkflow(
  import.meta,
  'Refund',
  async (flow, [prefix, suffix]: readonly string[]) => {
    const ask = ({ ctx, key }: StepAttempt, text: string): Promise<string> =>
      ctx.entity(Echo, flow.id).ask.echo(text, { requestId: prefix + key + suffix });
    await flow.sleep(400);
    const expected = /\w/.test(`${prefix}${suffix}`) ? CONFLICT : 'compensation';
    await flow.step('pay', (context) => ask(context, 'step'), {
      async compensate(context) {
        const run = currentRun();
        const answer = await ask(context, 'compensation').catch((error) =>
          codeOf(error) === CONFLICT ? CONFLICT : Promise.reject(error),
        );
        run.expect(`the answer to the compensation of ${flow.id}`, answer, expected);
      },
    });
    throw new StepRejection('failed on request');
  },
  { concurrency: 1 },
);
