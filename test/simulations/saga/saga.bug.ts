/** Injected bugs in the saga orchestrator, its shared log and the participant's barrier. The simulator must find them. */
import type { Core } from '@troupe/protocol';
import { type Mutation, mutate } from '@troupe/protocol/testing';
import {
  type AttemptProgress,
  applyToSharedLog,
  compensateOnce,
  type Orchestrator,
  orchestrator,
  SAGA_RULES,
  type SagaRules,
} from '@troupe/saga';
import type { InjectedBug } from '@troupe/sim';
import { type Deployment, deployment } from './deployment.ts';
import type { SagaObserved } from './saga.ts';
import { SERVICE_CODE, type ServiceCode } from './services.ts';

type Bug = InjectedBug<Deployment, SagaObserved>;

export const bugs: readonly Bug[] = [
  inRules('transaction-7', 'each retry has a new idempotency key', {
    keyOf: (id, step, attempt) => `${id}/${step}/${attempt}`,
  }),
  inRules('transaction-8', 'steps that never started are compensated', {
    needsCompensation: (step) => step.status === 'pending' || SAGA_RULES.needsCompensation(step),
  }),
  inService('transaction-8-barrier', 'the participant undoes an action that never arrived', {
    compensateOnce(barrier, key, now, undo) {
      if (!barrier.has(key)) undo(undefined as never);
      return compensateOnce(barrier, key, now, undo);
    },
  }),
  inService('transaction-9', 'the participant forgets a compensation that arrives before its action', {
    compensateOnce: (barrier, key, now, undo) => barrier.has(key) && compensateOnce(barrier, key, now, undo),
  }),
  inRules('transaction-10', 'a compensation that keeps failing is dropped', {
    afterLastCompensation: () => 'compensated',
  }),
  inRules('transaction-10-order', 'stages are compensated in forward order', {
    nextToCompensate: (stages) => Math.min(...stages),
  }),
  inService('transaction-12', 'the log accepts writes from a former orchestrator', {
    applyToSharedLog: (log, command, now) =>
      applyToSharedLog(log, command.kind === 'write' ? { ...command, epoch: log.epoch } : command, now),
  }),
  inRules('saga-1', 'a rejected retry hides an earlier attempt that timed out', {
    provesNoEffect: (_step, isResumed) => !isResumed,
  }),
  inRules('saga-2', 'a rejection hides an attempt of the previous orchestrator', {
    provesNoEffect: (step) => step.failures === 0,
  }),
  inRules('saga-3', 'an action that timed out is not compensated', {
    needsCompensation: (step) => step.status === 'completed',
  }),
  bug('saga-4', 'the orchestrator acts on a record before it is durable', withoutWriteAhead(orchestrator()), {}),
  inCore('saga-5', 'a failure during a drain uses up an attempt', {
    event: (event) =>
      event.kind === 'request' && 'phase' in event.request && event.request.phase === 'draining' ? undefined : event,
  }),
  afterRestart('saga-6', 'a restart forgets the backoff delay', (progress) => ({
    ...progress,
    retryAt: progress.retryAt && 0,
  })),
  afterRestart('saga-7', 'a restart forgets the crashes of a step', (progress) => ({ ...progress, crashes: 0 })),
  inCore('saga-8', 'a cancellation is acknowledged before it is durable', {
    event(event, { runs }, out) {
      if (event.kind !== 'request' || event.request.kind !== 'cancel' || !runs.has(event.request.id)) return event;
      out.reply(event.id, { kind: 'stored' });
      return { ...event, id: null };
    },
  }),
];

function inRules(id: string, what: string, rules: Partial<SagaRules>): Bug {
  return bug(id, what, orchestrator({ ...SAGA_RULES, ...rules }), {});
}

function inCore(id: string, what: string, mutation: Mutation<Orchestrator>): Bug {
  return bug(id, what, mutate(orchestrator(), mutation), {});
}

function afterRestart(id: string, what: string, change: (progress: AttemptProgress) => AttemptProgress): Bug {
  return inCore(id, what, {
    event(event, { runs }) {
      for (const run of event.kind === 'start' ? runs.values() : []) {
        const steps = run.latest.steps.map((step) =>
          step.progress ? { ...step, progress: change(step.progress) } : step,
        );
        run.latest = run.stored = { ...run.latest, steps };
      }
      return event;
    },
  });
}

function inService(id: string, what: string, code: Partial<ServiceCode>): Bug {
  return bug(id, what, orchestrator(), code);
}

function bug(id: string, what: string, core: Core<Orchestrator>, code: Partial<ServiceCode>): Bug {
  return {
    id,
    what,
    inject: (simulation) => ({ ...simulation, core: deployment(core, { ...SERVICE_CODE, ...code }) }),
  };
}

function withoutWriteAhead(core: Core<Orchestrator>): Core<Orchestrator> {
  return mutate(core, {
    after({ now }, state, out) {
      for (const token of state.writes.keys()) core.step(state, { kind: 'persisted', now, token }, out);
    },
  });
}
