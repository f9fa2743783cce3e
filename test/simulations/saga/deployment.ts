/**
 * One core for all nodes of the saga simulation. The first node keeps the shared log, the second is the participant,
 * and the others compete to orchestrate. It connects the shipped orchestrator core to them as `troupe/saga` does:
 * persists become writes to the log, and invocations become messages to the participant.
 */
import { type Core, clonePlain, type Effects, type Event, type NodeId, type Shape, type Ticks } from '@troupe/protocol';
import { retryDelay } from '@troupe/protocol/internal';
import type {
  AttemptOutcome,
  Invocation,
  Orchestrator,
  OrchestratorOptions,
  SagaRecord,
  SagaWrite,
} from '@troupe/saga';
import {
  applyChange,
  type Change,
  emptyStored,
  type LogCall,
  type ServiceCode,
  type Stored,
  type Work,
} from './services.ts';

export const LOG = 'n1' as NodeId;
export const PARTICIPANT = 'n2' as NodeId;

const LEASE = 120;
const RESEND = 30 as Ticks;
const DELAY_MAX = 200;
/** The scope of the participant's timers. Epochs start at 1. */
const DELAYED = 0;
/** The name of the timer that ends a drain, and the longest drain. */
const DRAIN_TIMER = -100;
const DRAIN_MAX = 60;
/** In a saga whose data is not empty, the action of this step crashes its orchestrator. */
export const CRASHING_STEP = 3;
const CALLS_PER_BOOT = 1_000_000;

type Invoke = Work & {
  readonly kind: 'invoke';
  readonly epoch: number;
  readonly token: number;
  readonly isDeclined: boolean;
};

type Message =
  | ({ readonly kind: 'log-call' } & LogCall)
  | { readonly kind: 'log-reply'; readonly call: number; readonly epoch: number | null; readonly sagas?: SagaRecord[] }
  | Invoke
  | { readonly kind: 'outcome'; readonly epoch: number; readonly token: number; readonly outcome: AttemptOutcome };

interface NodeState {
  readonly options: Deployment['Options'];
  readonly stored: Stored;
  /** The latest token of a persist. */
  writes: number;
  /** The number of calls to the log in this incarnation. */
  calls: number;
  /** The call to the log that is in flight, and the tokens of the persists that it carries. */
  inFlight: (LogCall & { readonly tokens: readonly number[] }) | undefined;
  isRestart: boolean;
  /** The invocations that the participant has delayed, possibly beyond their timeout. */
  readonly delayed: { readonly from: NodeId; readonly message: Invoke }[];
  session:
    | {
        readonly epoch: number;
        readonly state: Orchestrator['State'];
        readonly since: number;
        /** The sagas as they were in the log when the session began. */
        readonly found: readonly SagaRecord[];
        drainsSince: number | null;
        /** Set when a step has ended the thread. */
        hasCrashed: boolean;
        readonly batch: { readonly token: number; readonly write: SagaWrite }[];
      }
    | undefined;
}

export type Deployment = Shape<{
  Options: OrchestratorOptions & { readonly self: NodeId };
  Durable: Stored;
  State: NodeState;
  Message: Message;
  /** The orchestrator's timers are scoped by epoch. */
  Timer: 'log' | { readonly scope: number; readonly name: number };
  Token: number;
  Record: Change;
  Request: Orchestrator['Request'];
  Reply: Orchestrator['Reply'];
  Indication:
    | Orchestrator['Indication']
    | ({ readonly kind: 'invoked' } & Work)
    | {
        readonly kind: 'fenced' | 'stopped in backoff' | 'attempt used by a stop' | 'backoff cut short' | 'step parked';
      };
}>;

type Out = Effects<Deployment>;

export function deployment(core: Core<Orchestrator>, code: ServiceCode): Core<Deployment> {
  /** Changes the state of a service, and returns the token that its reply must wait for. */
  function store(node: NodeState, change: Change, out: Out): number {
    applyChange(code, node.stored, change);
    out.persist(++node.writes, change);
    return node.writes;
  }

  function onMessage(node: NodeState, from: NodeId, message: Message, now: Ticks, out: Out): void {
    if (message.kind === 'log-call') {
      const { call, command } = message;
      const written = store(node, { kind: 'log', from, now, call, command }, out);
      const session = node.stored.sessions.get(from);
      if (session?.call !== call) return;
      // As in the service, the sagas that a claim has read count only if its epoch is still the latest.
      const epoch = command.kind === 'claim' && session.epoch !== node.stored.log.epoch ? null : session.epoch;
      const sagas = command.kind === 'claim' && epoch !== null ? { sagas: [...node.stored.log.sagas.values()] } : {};
      out.send(from, { kind: 'log-reply', call, epoch, ...sagas }, written);
    } else if (message.kind === 'invoke') {
      if (!out.buggify(`the ${message.phase} is slow`)) return execute(node, from, message, out);
      const name = node.delayed.push({ from, message }) - 1;
      out.setTimer({ scope: DELAYED, name }, out.choose('delay of a step', DELAY_MAX) as Ticks);
    } else if (message.kind === 'log-reply') onLogReply(node, message, now, out);
    else if (message.epoch === node.session?.epoch) {
      run(node, { kind: 'replied', now, token: message.token, reply: message.outcome }, out);
      if (message.outcome.kind === 'failed' && out.choose('stop after a failure', 4) === 3)
        drain(node, { kind: 'request', now, id: null, request: { kind: 'shutdown', phase: 'draining' } }, out);
    }
  }

  function execute(node: NodeState, from: NodeId, message: Invoke, out: Out): void {
    const { epoch, token, id, step, phase, key, isDeclined } = message;
    const reply = (outcome: AttemptOutcome, after?: number): void =>
      out.send(from, { kind: 'outcome', epoch, token, outcome }, after);
    if (out.buggify(`the ${phase} throws`)) return reply({ kind: 'failed', error: { message: 'busy', code: null } });
    const written = store(node, { kind: 'work', id, step, phase, key, isDeclined }, out);
    reply(node.stored.outcome as AttemptOutcome, written);
  }

  function onLogReply(node: NodeState, reply: Extract<Message, { kind: 'log-reply' }>, now: Ticks, out: Out): void {
    const { inFlight } = node;
    if (reply.call !== inFlight?.call) return;
    node.inFlight = undefined;
    node.isRestart = reply.epoch !== null;
    if (reply.epoch === null) {
      if (node.session !== undefined) out.indicate({ kind: 'fenced' });
      node.session = undefined;
    } else if (reply.sagas !== undefined) {
      const sagas = new Map(clonePlain(reply.sagas).map((saga) => [saga.id, saga]));
      const state = core.init(node.options, sagas);
      const found = clonePlain(reply.sagas);
      node.session = { epoch: reply.epoch, state, since: now, found, drainsSince: null, hasCrashed: false, batch: [] };
      run(node, { kind: 'start', now, restarted: true }, out);
    }
    if (reply.epoch !== null) for (const token of inFlight.tokens) run(node, { kind: 'persisted', now, token }, out);
  }

  function run({ session }: NodeState, event: Event<Orchestrator>, out: Out): void {
    if (session === undefined) return;
    const { epoch } = session;
    if (session.hasCrashed) return;
    core.step(session.state, event, {
      send: () => {},
      apply: () => {},
      forget: () => {},
      buggify: (label) => out.buggify(label),
      setTimer: (name, delay) => out.setTimer({ scope: epoch, name }, delay),
      cancelTimer: (name) => out.cancelTimer({ scope: epoch, name }),
      persist: (token, write) => void session.batch.push({ token, write }),
      reply: (id, reply) => out.reply(id, reply),
      indicate(indication) {
        out.indicate(indication);
        if (
          indication.kind === 'status-changed' &&
          indication.status === 'failed' &&
          !session.state.runs.get(indication.id)?.stored?.failure
        )
          out.indicate({ kind: 'step parked' });
        if (indication.kind !== 'attempt-ended' || indication.at <= (session.drainsSince ?? Infinity)) return;
        if (indication.error !== null && indication.error.message !== 'declined')
          out.indicate({ kind: 'attempt used by a stop' });
      },
      choose: (label, n) => out.choose(label, n),
      ignore: (reason) => out.ignore(reason),
      request(request, token) {
        if (request.kind === 'abort' || token === undefined) return;
        if (event.now < dueAt(session, request)) out.indicate({ kind: 'backoff cut short' });
        session.hasCrashed ||=
          request.saga.data.length > 0 && request.step === CRASHING_STEP && request.phase === 'action';
        if (session.hasCrashed) return;
        const work = { id: request.saga.id, step: request.step, phase: request.phase, key: request.key };
        out.indicate({ kind: 'invoked', ...work });
        // Drawn by the sender, so that the participant gives all copies of one attempt the same answer.
        const isDeclined =
          out.choose('the participant declines', request.saga.steps[request.step]?.progress ? 2 : 10) === 1;
        out.send(PARTICIPANT, { kind: 'invoke', epoch, token, isDeclined, ...work });
      },
    });
  }

  function drain(node: NodeState, event: Event<Orchestrator>, out: Out): void {
    const { session } = node;
    if (session?.drainsSince !== null) return;
    session.drainsSince = event.now;
    run(node, event, out);
    out.setTimer({ scope: session.epoch, name: DRAIN_TIMER }, out.choose('length of a drain', DRAIN_MAX) as Ticks);
  }

  function stop(node: NodeState, now: Ticks, out: Out): void {
    if (node.session?.state.activities.values().some(({ kind }) => kind === 'backoff'))
      out.indicate({ kind: 'stopped in backoff' });
    run(node, { kind: 'request', now, id: null, request: { kind: 'shutdown', phase: 'stopped' } }, out);
  }

  function onTimeout(node: NodeState, event: Extract<Event<Deployment>, { kind: 'timeout' }>, out: Out): void {
    const { timer } = event;
    if (timer === 'log') callLog(node, out);
    else if (timer.scope === DELAYED) {
      const { from, message } = node.delayed[timer.name] as NodeState['delayed'][number];
      execute(node, from, message, out);
    } else if (timer.scope !== node.session?.epoch) out.ignore('a timer of an earlier session');
    else if (timer.name === DRAIN_TIMER) stop(node, event.now, out);
    else run(node, { ...event, timer: timer.name }, out);
  }

  return {
    name: 'saga deployment',
    init: (options, stored = emptyStored()) => {
      return {
        options,
        stored,
        writes: 0,
        calls: 0,
        inFlight: undefined,
        isRestart: true,
        delayed: [],
        session: undefined,
      };
    },
    fold: (stored = emptyStored(), change) => applyChange(code, stored, change),
    step(node, event, out) {
      const isOrchestrator = node.options.self !== LOG && node.options.self !== PARTICIPANT;
      if (event.kind === 'message') onMessage(node, event.from, event.message, event.now, out);
      else if (event.kind === 'request') (event.request.kind === 'shutdown' ? drain : run)(node, event, out);
      else if (event.kind === 'start' && isOrchestrator) store(node, { kind: 'boot' }, out);
      else if (event.kind === 'persisted' && isOrchestrator) callLog(node, out);
      else if (event.kind === 'timeout') onTimeout(node, event, out);
      // The orchestrator restarts after a crash, or once the writes of a graceful stop are durable.
      const { session } = node;
      if (session?.hasCrashed || (session?.state.shutdown === 'stopped' && session.state.writes.size === 0)) {
        node.session = node.inFlight = undefined;
        callLog(node, out);
      }
      if (node.inFlight === undefined && (node.session?.batch.length ?? 0) > 0) callLog(node, out);
    },
  };
}

/** Returns the end of the backoff delay that an earlier orchestrator began before this attempt, or 0. */
function dueAt(
  { found, since, state }: NonNullable<NodeState['session']>,
  { saga, step, phase, attempt }: Invocation,
): number {
  const stored = found.find(({ id }) => id === saga.id)?.steps[step];
  const policy = state.options.plans[0]?.steps[step]?.[phase];
  if (!policy || stored?.status !== saga.steps[step]?.status || stored?.failures !== attempt - 1) return 0;
  // The clock of the earlier orchestrator may have been ahead.
  return Math.min(stored.progress?.retryAt ?? 0, since + retryDelay(policy, stored.failures, 0));
}

/** Sends the next claim or write, or repeats the one in flight. A write without records renews the lease. */
function callLog(node: NodeState, out: Out): void {
  if (node.inFlight === undefined) {
    const { session, options, isRestart } = node;
    const batch = session?.batch.splice(0) ?? [];
    const writes = batch.map(({ write }) => [write.id, write.saga] as const);
    node.inFlight = {
      call: node.stored.boots * CALLS_PER_BOOT + node.calls++,
      command:
        session === undefined
          ? { kind: 'claim', holder: options.self, isRestart, lease: LEASE }
          : { kind: 'write', epoch: session.epoch, writes, lease: LEASE },
      tokens: batch.map(({ token }) => token),
    };
  }
  out.send(LOG, { kind: 'log-call', call: node.inFlight.call, command: node.inFlight.command });
  out.setTimer('log', RESEND);
}
