/**
 * Simulates sagas under crashes, pauses, partitions, and lost, duplicated and reordered messages. Two orchestrators
 * compete for a shared log. A participant applies steps behind a barrier, and sometimes declines or fails them. An
 * operator retries parked steps, cancels sagas and stops orchestrators gracefully. A step may crash its orchestrator.
 * The properties compare the log with the effects at the participant.
 */
import type { NodeId } from '@troupe/protocol';
import { isFinished, orchestrator, type RetryPolicy, type SagaPlan, type SagaStatus } from '@troupe/saga';
import { type ClientWorld, defineSimulation, type View } from '@troupe/sim';
import { CRASHING_STEP, type Deployment, deployment } from './deployment.ts';
import { SERVICE_CODE, type Work } from './services.ts';

/** What clients and operators have seen during a run. */
export interface SagaObserved {
  /** The final status that was reported for each saga. */
  readonly outcomes: Map<string, SagaStatus>;
  /** The ids of the sagas whose start was acknowledged, and those of the starts that are not yet. */
  readonly accepted: Set<string>;
  readonly requests: Map<unknown, string>;
  /** The id of each request to cancel, and whether the reply for each saga accepted it. */
  readonly cancelling: Map<unknown, string>;
  readonly cancels: Map<string, boolean>;
  /** The latest invocation. */
  invoked: Work | undefined;
  contradiction: string | undefined;
  /** The kinds of events and the statuses that have occurred. */
  readonly seen: Set<string>;
}

type SagaView = View<Deployment, SagaObserved>;

const IDS = ['a', 'b', 'c'];
/** The stage of each step. The second and third run in parallel. */
const STAGES = [0, 1, 1, 2];
const START_TICKS_MAX = 400;
const RETRY_TICKS = 40;
const OPERATOR_TICKS = 150;

/** The simulation of sagas that `troupe sim saga` runs. */
export default defineSimulation<Deployment, SagaObserved>({
  name: 'saga',
  core: deployment(orchestrator(), SERVICE_CODE),
  nodes: 4,
  options: (self, _nodes, draw) => ({
    self,
    plans: [plan(1 + draw('action attempts', 3), 1 + draw('compensation attempts', 3), 45 - 15 * draw('timeout', 3))],
    unfinishedMax: 3 - draw('fewer unfinished sagas', 2),
    finishedMax: IDS.length,
    timing: { timeoutMin: 12, suspectDelay: 20, probation: 40 },
  }),
  // Any node may crash, because the services are durable. All of them are back in the fault-free phase.
  faults: { processes: { crashes: (nodes) => nodes, staysDown: () => 0, crashesInWrites: true } },
  safetyTicks: 800,
  livenessTicks: 3_000,
  clients,
  observer: {
    init: () => ({
      outcomes: new Map(),
      accepted: new Set(),
      requests: new Map(),
      cancelling: new Map(),
      cancels: new Map(),
      invoked: undefined,
      contradiction: undefined,
      seen: new Set(),
    }),
    on(observed, occurrence) {
      if (occurrence.kind === 'request' && occurrence.request.kind === 'start')
        observed.requests.set(occurrence.id, occurrence.request.id);
      if (occurrence.kind === 'request' && occurrence.request.kind === 'cancel')
        observed.cancelling.set(occurrence.id, occurrence.request.id);
      if (occurrence.kind === 'reply') onCancelReply(observed, occurrence.id, occurrence.reply);
      const started =
        occurrence.kind === 'reply' && occurrence.reply.kind === 'stored' && observed.requests.get(occurrence.id);
      if (typeof started === 'string') observed.accepted.add(started);
      if (occurrence.kind !== 'indication') return;
      const event = occurrence.indication;
      observed.seen.add(event.kind === 'status-changed' ? event.status : event.kind);
      if (event.kind === 'invoked') observed.invoked = event;
      if (event.kind !== 'status-changed' || !isFinished(event.status)) return;
      const earlier = observed.outcomes.get(event.id) ?? event.status;
      if (earlier !== event.status)
        observed.contradiction = `${event.id} was reported as ${earlier} and ${event.status}`;
      observed.outcomes.set(event.id, event.status);
    },
  },
  always: {
    'a reported outcome never changes': (view) =>
      view.observed.contradiction ??
      IDS.every((id) => [undefined, statusOf(view, id)].includes(view.observed.outcomes.get(id))),
    'an acknowledged saga is in the log': (view) =>
      IDS.every((id) => !view.observed.accepted.has(id) || statusOf(view, id) !== undefined),
    'a graceful stop uses no attempt': ({ observed }) => !observed.seen.has('attempt used by a stop'),
    'a backoff delay survives a restart': ({ observed }) => !observed.seen.has('backoff cut short'),
    'a saga completes if, and only if, its cancellation is too late': (view) =>
      [...view.observed.cancels].every(([id, isAccepted]) => isAccepted !== (statusOf(view, id) === 'completed')),
    'each action is applied at most once, and undone only if it was applied': (view) =>
      IDS.every((id) => effectsOf(view, id).every((count) => count === 0 || count === 1)),
    'a saga takes effect completely or not at all': (view) =>
      IDS.every((id) => {
        const status = statusOf(view, id);
        if (status === undefined || !isFinished(status)) return true;
        const effects = effectsOf(view, id);
        return STAGES.every((_, step) => (effects[step] ?? 0) === (status === 'completed' ? 1 : 0));
      }),
    'stages are applied in order and undone in reverse order': (view) =>
      IDS.every((id) => {
        const effects = effectsOf(view, id);
        return effects.every(
          (count, step) =>
            count === 0 || STAGES.every((stage, other) => stage >= (STAGES[step] as number) || effects[other] === 1),
        );
      }),
    'a step is invoked only after the log shows that it has started': (view) => {
      const { invoked } = view.observed;
      if (invoked === undefined) return true;
      const steps = view.nodes[0]?.durable?.log.sagas.get(invoked.id)?.steps;
      return steps !== undefined && steps[invoked.step]?.status !== 'pending';
    },
    'only steps that were started are compensated': (view) => {
      const { invoked } = view.observed;
      if (invoked?.phase !== 'compensation') return true;
      const { steps = [], failure } = view.nodes[0]?.durable?.log.sagas.get(invoked.id) ?? {};
      return (STAGES[invoked.step] as number) <= (steps.find(({ name }) => name === failure?.step)?.stage ?? -1);
    },
  },
  sometimes: {
    'a saga completes': ({ observed }) => observed.seen.has('completed'),
    'a saga is compensated': ({ observed }) => observed.seen.has('compensated'),
    'a compensation is parked': ({ observed }) => observed.seen.has('failed'),
    'a step that crashes its orchestrator is parked': ({ observed }) => observed.seen.has('step parked'),
    'a saga is cancelled': ({ observed }) => observed.cancels.values().some((isAccepted) => isAccepted),
    'an orchestrator stops during a backoff delay': ({ observed }) => observed.seen.has('stopped in backoff'),
    'a saga is resumed': ({ observed }) => observed.seen.has('resumed'),
    'an orchestrator is fenced': ({ observed }) => observed.seen.has('fenced'),
  },
  eventually: {
    'every saga finishes': (view) => IDS.every((id) => isFinished(statusOf(view, id) ?? 'running')),
  },
});

function onCancelReply({ cancelling, cancels }: SagaObserved, request: unknown, reply: Deployment['Reply']): void {
  const id = cancelling.get(request);
  if (id === undefined || (reply.kind === 'rejected' && reply.code !== 'TROUPE_SAGA_COMPLETED')) return;
  cancels.set(id, reply.kind === 'stored');
}

function statusOf({ nodes }: SagaView, id: string): SagaStatus | undefined {
  return nodes[0]?.durable?.log.sagas.get(id)?.status;
}

function effectsOf({ nodes }: SagaView, id: string): readonly number[] {
  return nodes[1]?.durable?.effects.get(id) ?? [];
}

function plan(actionAttempts: number, compensationAttempts: number, timeout: number): SagaPlan {
  const policy = (attempts: number): RetryPolicy => ({
    timeout,
    attempts,
    backoff: { min: 10, max: 80, factor: 2, jitter: 0.5 },
  });
  const policies = { action: policy(actionAttempts), compensation: policy(compensationAttempts) };
  return { version: 1, steps: STAGES.map((stage, step) => ({ name: `step-${step}`, stage, ...policies })) };
}

/** Clients do not know which orchestrator is active, so they send to both. */
function clients(world: ClientWorld<Deployment>): void {
  const orchestrators: readonly NodeId[] = world.nodes.slice(2);
  const send = (request: Deployment['Request']): void => {
    for (const node of orchestrators) world.request(node, request);
  };
  const crashing = world.choose('a step crashes', 6) === 5 ? 'c' : undefined;
  for (let stops = world.choose('graceful stops', 4); stops > 0; stops--)
    world.after(world.choose('stop after', 2 * START_TICKS_MAX), () => send({ kind: 'shutdown', phase: 'draining' }));
  for (const id of IDS) {
    const data = new Uint8Array(id === crashing ? 1 : 0);
    if (world.choose('cancel', 4) === 3)
      world.after(world.choose('cancel after', 2 * START_TICKS_MAX), () =>
        orchestrators.forEach((node) => void world.request(node, { kind: 'cancel', id }, () => {})),
      );
    let isStored = false;
    const start = (): void => {
      if (isStored) return;
      for (const node of orchestrators)
        world.request(node, { kind: 'start', id, data }, ({ kind }) => {
          if (kind === 'stored' && !isStored) world.completed();
          isStored ||= kind === 'stored';
        });
      world.after(RETRY_TICKS, start);
    };
    world.after(world.choose('start after', START_TICKS_MAX), start);
  }
  const operate = (): void => {
    if (crashing !== undefined) send({ kind: 'resolve', id: crashing, step: `step-${CRASHING_STEP}` });
    for (const id of IDS) send({ kind: 'retry', id, step: null });
    world.after(OPERATOR_TICKS, operate);
  };
  world.after(OPERATOR_TICKS, operate);
}
