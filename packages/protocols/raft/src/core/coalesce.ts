/**
 * Coalesces the heartbeats of many Raft groups, so that a thousand idle groups cost no more messages than one.
 *
 * A heartbeat waits at most `gatherTicks` for others. Replies to a batch and all other messages leave immediately. Each
 * group behaves as it would alone on a network with that delay. A lease counts from the start of its round, so the
 * delay shortens it but keeps it safe.
 *
 * Idle groups quiesce by default. An empty batch then serves as the heartbeat of the whole node: see `node-liveness.ts`.
 *
 * @paper none; CockroachDB and TiKV gather heartbeats by node as well
 */
import {
  assertOption,
  type Core,
  type Effects,
  type Event,
  type Keyed,
  type NodeId,
  type RequestId,
  type Ticks,
} from '@troupe/protocol';
import { dependentOn, endPeriod, type MissedPeriods, periodOf } from './node-liveness.ts';
import { RAFT_DEFAULTS, type RaftOptions } from './options.ts';
import type { Raft } from './state.ts';

/** The most messages in one batch of coalesced heartbeats. */
export const BATCH_MAX = 4_096;

/** The options of `coalesce`. */
export interface CoalesceOptions {
  /**
   * How long a heartbeat may wait for others. It is capped at the heartbeat interval, and at half of the difference
   * between the election timeout and that interval. @units ticks
   *
   * @default the cap
   */
  readonly gatherTicks: Ticks;
}

/** @internal */
type Groups = Keyed<Raft>;
/** @internal */
type GroupMessage = Groups['Message'];
/** @internal */
type Batch = { readonly batch: readonly GroupMessage[] };

/** The state of a `coalesce` core. */
export interface CoalescedState {
  readonly groups: Groups['State'];
  /** Waiting heartbeats, by destination. */
  readonly gathered: Map<NodeId, GroupMessage[]>;
  /** The nodes that share a quiescent group with this one. Absent until a group first quiesces. */
  watched?: MissedPeriods;
}

/** The core shape of many coalesced groups on one node. */
export interface Coalesced extends Omit<Groups, 'State' | 'Message' | 'Timer'> {
  State: CoalescedState;
  Message: GroupMessage | Batch;
  Timer: Groups['Timer'] | 'gather' | 'liveness';
}

/**
 * Wraps `keyed(raft)` so that all groups' heartbeats to one node share a message, as do their replies. Groups that
 * have been idle for an election timeout quiesce, unless their option `quiesceTicks` says otherwise.
 *
 * @throws TROUPE_CORE_OPTIONS
 */
export function coalesce(groups: Core<Groups>, { gatherTicks }: Partial<CoalesceOptions> = {}): Core<Coalesced> {
  const isTime = gatherTicks === undefined || (Number.isSafeInteger(gatherTicks) && gatherTicks >= 1);
  assertOption(isTime, 'gatherTicks in whole ticks from 1 up', gatherTicks);
  return {
    name: `coalesce(${groups.name})`,
    init(given, durable) {
      const { electionTimeoutTicks = RAFT_DEFAULTS.electionTimeoutTicks, quiesceTicks = electionTimeoutTicks } = given;
      return { groups: groups.init({ ...given, quiesceTicks }, durable), gathered: new Map() };
    },
    step(state, event, out) {
      if (event.kind === 'message' && state.watched?.has(event.from) === true) state.watched.set(event.from, 0);
      if (event.kind === 'message' && isBatch(event.message)) {
        onBatch(groups, state, event.from, event.message, event.now, out);
      } else if (event.kind === 'timeout' && event.timer === 'gather') {
        release(state, out);
      } else if (event.kind === 'timeout' && event.timer === 'liveness') {
        checkNodes(groups, state, event.now, out);
      } else if (isHeartbeatTimeout(event)) {
        const wait = Math.min(gatherTicks ?? Number.POSITIVE_INFINITY, gatherTicksMax(state.groups.options)) as Ticks;
        const port = new Gathering(out, (to, message) => gather(state, to, message, wait, out));
        groups.step(state.groups, event as Event<Groups>, port);
      } else {
        groups.step(state.groups, event as Event<Groups>, out as unknown as Effects<Groups>);
      }
    },
    ...(groups.fold !== undefined && { fold: groups.fold.bind(groups) }),
  };
}

/**
 * One heartbeat may leave immediately as the last of a batch, and the next may wait as the first of another. The
 * interval plus the wait must stay below the election timeout.
 */
function gatherTicksMax({
  heartbeatTicks = RAFT_DEFAULTS.heartbeatTicks,
  electionTimeoutTicks = RAFT_DEFAULTS.electionTimeoutTicks,
}: RaftOptions): number {
  return Math.min(heartbeatTicks, Math.ceil((electionTimeoutTicks - heartbeatTicks) / 2));
}

function isBatch(message: Coalesced['Message'] | null): message is Batch {
  return typeof message === 'object' && message !== null && 'batch' in message;
}

function isHeartbeatTimeout(event: Event<Coalesced>): boolean {
  return event.kind === 'timeout' && typeof event.timer === 'object' && event.timer.name === 'heartbeat';
}

/** Holds back a heartbeat. Returns false for any other message. */
function gather(
  { gathered }: CoalescedState,
  to: NodeId,
  message: GroupMessage,
  gatherTicks: Ticks,
  out: Effects<Coalesced>,
): boolean {
  const { message: inner } = message;
  if (inner.kind !== 'append-entries' || inner.entries.length > 0) return false;
  if (gathered.size === 0) out.setTimer('gather', gatherTicks);
  const waiting = gathered.get(to);
  if (waiting === undefined) gathered.set(to, [message]);
  else waiting.push(message);
  return true;
}

function release({ gathered }: CoalescedState, out: Effects<Coalesced>): void {
  for (const to of [...gathered.keys()].sort()) sendAll(out, to, gathered.get(to) as GroupMessage[]);
  gathered.clear();
}

/** Handles a batch in one step, and sends the immediate replies in one message. */
function onBatch(
  groups: Core<Groups>,
  state: CoalescedState,
  from: NodeId,
  { batch }: Batch,
  now: Ticks,
  out: Effects<Coalesced>,
): void {
  if (!Array.isArray(batch) || batch.length > BATCH_MAX) return out.ignore('a malformed batch');
  const answers: GroupMessage[] = [];
  const port = new Gathering(out, (to, answer) => {
    if (to !== from || answer.message.kind !== 'append-entries-reply') return false;
    answers.push(answer);
    return true;
  });
  for (const message of batch) groups.step(state.groups, { kind: 'message', now, from, message }, port);
  sendAll(out, from, answers);
  if (state.watched?.has(from) !== true && batch.some(isAboutQuiescence)) watch(state, from, out);
}

function isAboutQuiescence(tagged: GroupMessage | null): boolean {
  const message = tagged?.message;
  if (message?.kind === 'append-entries') return message.quiesce === true;
  return message?.kind === 'append-entries-reply' && message.isQuiescent === true;
}

function watch(state: CoalescedState, node: NodeId, out: Effects<Coalesced>): void {
  state.watched ??= new Map();
  if (state.watched.size === 0) out.setTimer('liveness', periodOf(state.groups.options));
  state.watched.set(node, 0);
}

/** Sends this node's heartbeat, and wakes the groups that depend on an unresponsive node. */
function checkNodes(groups: Core<Groups>, state: CoalescedState, now: Ticks, out: Effects<Coalesced>): void {
  const { watched = new Map() } = state;
  const { options } = state.groups;
  const { nodes, silentTicks } = endPeriod(watched, options);
  for (const node of [...watched.keys()].sort()) out.send(node, { batch: [] });
  if (watched.size > 0) out.setTimer('liveness', periodOf(options));
  if (nodes.length === 0) return;
  for (const key of dependentOn(nodes, state.groups)) {
    const request = { kind: 'request', key, request: { kind: 'wake', silentTicks } } as const;
    groups.step(state.groups, { kind: 'request', now, id: null, request }, out as unknown as Effects<Groups>);
  }
}

function sendAll(out: Effects<Coalesced>, to: NodeId, messages: readonly GroupMessage[]): void {
  for (let at = 0; at < messages.length; at += BATCH_MAX) out.send(to, { batch: messages.slice(at, at + BATCH_MAX) });
}

/**
 * Forwards effects, except for the messages that `keep` holds back. Messages that wait for a write are left to the
 * driver.
 */
class Gathering implements Effects<Groups> {
  readonly #out: Effects<Coalesced>;
  readonly #keep: (to: NodeId, message: GroupMessage) => boolean;

  constructor(out: Effects<Coalesced>, keep: (to: NodeId, message: GroupMessage) => boolean) {
    this.#out = out;
    this.#keep = keep;
  }

  send(to: NodeId, message: GroupMessage, after?: Groups['Token']): void {
    if (after !== undefined) this.#out.send(to, message, after);
    else if (!this.#keep(to, message)) this.#out.send(to, message);
  }

  setTimer(timer: Groups['Timer'], delay: Ticks): void {
    this.#out.setTimer(timer, delay);
  }

  cancelTimer(timer: Groups['Timer']): void {
    this.#out.cancelTimer(timer);
  }

  persist(token: Groups['Token'], record: Groups['Record']): void {
    this.#out.persist(token, record);
  }

  forget(token: Groups['Token']): void {
    this.#out.forget(token);
  }

  apply(command: Groups['Command'], token?: Groups['Token']): void {
    this.#out.apply(command, token);
  }

  reply(id: RequestId | null, reply: Groups['Reply']): void {
    this.#out.reply(id, reply);
  }

  indicate(indication: Groups['Indication']): void {
    this.#out.indicate(indication);
  }

  request(request: Groups['LowerRequest'], token?: Groups['Token']): void {
    this.#out.request(request, token);
  }

  choose(label: string, n: number): number {
    return this.#out.choose(label, n);
  }

  buggify(label: string): boolean {
    return this.#out.buggify(label);
  }

  ignore(reason: string): void {
    this.#out.ignore(reason);
  }
}
