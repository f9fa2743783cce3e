/**
 * Total-order broadcast for members that crash and recover. It embeds a Raft member, whose state machine is the log of
 * deliveries. A log snapshot is therefore a checkpoint of the layer above and the messages that followed it.
 *
 * Each member submits one batch at a time to the leader, until it sees that batch committed. Messages are numbered
 * within a durable incarnation number, so a batch that is committed twice is delivered once.
 */
import {
  type Core,
  type Effects,
  type Event,
  type Name,
  type NodeId,
  PartPort,
  type RequestId,
  type ScopedName,
  type Shape,
  type Ticks,
} from '@troupe/protocol';
import { drawNonce, needsNoCopies } from '@troupe/protocol/internal';
import { type Raft, type RaftCommand, type RaftIndication, type RaftResult, raft } from '@troupe/raft';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { isSequence, sortedGroup } from '../group.ts';
import {
  admit,
  append,
  compact,
  createLog,
  type DeliveryLog,
  deliverUpTo,
  EARLY_CHECKPOINT,
  isMessageData,
  lastIndex,
  pagesOf,
} from './delivery-log.ts';
import { FORMAT, mustHaveFormat } from './format.ts';
import type {
  DurableBroadcastIndication,
  DurableBroadcastOptions,
  DurableBroadcastReply,
  DurableBroadcastRequest,
} from './interface.ts';

/** The wait for a batch doubles up to this multiple of `retransmitTicks`. */
const BACKOFF_MAX = 16;

/** The options of `durableTotalOrder`. */
export interface DurableTotalOrderOptions extends Omit<DurableBroadcastOptions, 'restartQuorum'> {
  /** The shortest time without a leader before an election. Heartbeats are five times as frequent. @default 150 */
  readonly electionTimeoutTicks?: Ticks;
}

interface Session {
  readonly incarnation: number;
  readonly nonce: number;
  /** The number of earlier messages from this incarnation. */
  readonly sequence: number;
}

/** @internal */
interface Submission extends Session {
  readonly kind: 'submit';
  readonly origin: NodeId;
  readonly messages: readonly Uint8Array[];
}

/** @internal */
interface OrderedState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly raft: Raft['State'];
  readonly log: DeliveryLog;
  /** By origin: its next message. */
  sessions: Map<NodeId, Session>;
  incarnation: number;
  nonce: number;
  isIncarnationDurable: boolean;
  /** This incarnation's messages that are not committed yet. */
  readonly outbox: { readonly id: RequestId | null; readonly data: Uint8Array }[];
  outboxBytes: number;
  /** The number of this incarnation's messages that are committed. */
  committed: number;
  isSubmitted: boolean;
  backoff: number;
}

/** @internal The state machine of the embedded Raft member. */
export type OrderedMachine = Pick<OrderedState, 'log' | 'sessions'>;
type MachineSnapshot = Pick<DeliveryLog, 'base' | 'entries' | 'checkpoint'> & Pick<OrderedState, 'sessions'>;

/** @internal */
interface OrderedInternals {
  Durable: { readonly format: number; readonly incarnation: number; readonly raft: Raft['Durable'] | undefined };
  State: OrderedState;
  Message: Raft['Message'] | Submission;
  Timer: Raft['Timer'] | 'resubmit';
  Token: Raft['Token'] | 'incarnation';
  Record: Raft['Record'] | { readonly kind: 'incarnation'; readonly format: number; readonly incarnation: number };
}

/** The shape of `durableTotalOrder`. */
export type DurableTotalOrder<M, State = unknown> = Shape<
  OrderedInternals & {
    Options: DurableTotalOrderOptions;
    Request: DurableBroadcastRequest<M, State>;
    Reply: DurableBroadcastReply;
    Indication: DurableBroadcastIndication<M, State>;
  }
>;

type Ordered = DurableTotalOrder<unknown>;

/**
 * Creates a broadcast that survives restarts, and delivers all messages in the same order at every member. That order
 * is also FIFO and causal. It makes progress while a majority is up, and needs no `perfectLink`.
 *
 * A member that has restarted or fallen far behind indicates a checkpoint, which may be another member's, and then the
 * later deliveries. The state in a checkpoint must therefore depend only on the deliveries.
 *
 * @typeParam State The state in the checkpoints of the layer above.
 */
export function durableTotalOrder<M, State = unknown>(): Core<DurableTotalOrder<M, State>> {
  return needsNoCopies(core) as Core<DurableTotalOrder<M, State>>;
}

const core: Core<Ordered> = {
  name: 'durable-total-order',
  init(options, durable) {
    mustHaveFormat(durable);
    const { self, electionTimeoutTicks = 150 as Ticks } = options;
    const nodes = sortedGroup(options);
    const log = createLog(options);
    const { entries, bytes } = log.limits;
    const settings = {
      self,
      nodes,
      cluster: core.name,
      electionTimeoutTicks,
      heartbeatTicks: Math.ceil(electionTimeoutTicks / 5) as Ticks,
      snapshotEntries: Math.ceil(entries / 4),
      snapshotBytes: Math.ceil(bytes / 4),
      retainedEntries: Math.floor(entries / 16),
      retainedBytes: Math.floor(bytes / 4),
    };
    return {
      self,
      nodes,
      raft: raft.init(settings, durable?.raft),
      log,
      sessions: new Map(),
      incarnation: (durable?.incarnation ?? 0) + 1,
      nonce: 0,
      isIncarnationDurable: false,
      outbox: [],
      outboxBytes: 0,
      committed: 0,
      isSubmitted: false,
      backoff: 1,
    };
  },
  fold: (durable = { format: FORMAT, incarnation: 0, raft: undefined }, record) =>
    record.kind === 'incarnation'
      ? { ...durable, format: record.format, incarnation: record.incarnation }
      : { ...durable, raft: raft.fold?.(durable.raft, record) },
  step: (state, event, out) => new Step(state, event.now, out).run(event),
  progress: ({ log }) => log.delivered,
  rebuild({ self }, others) {
    for (const other of others) mustHaveFormat(other);
    const logs = others.flatMap((other) => other.raft ?? []);
    const [latest] = logs.sort((a, b) => lastTermOf(b) - lastTermOf(a) || lengthOf(b) - lengthOf(a));
    // The most up-to-date log has every committed entry. The vote for itself rules out a second vote in the latest term.
    const term = Math.max(...logs.map((log) => log.term)) as Raft['Durable']['term'];
    return { format: FORMAT, incarnation: 0, raft: latest && { ...latest, self, term, vote: self } };
  },
};

const lastTermOf = ({ entries, snapshot }: Raft['Durable']): number =>
  entries.at(-1)?.term ?? snapshot?.lastIncludedTerm ?? 0;
const lengthOf = ({ entries, snapshot }: Raft['Durable']): number =>
  (snapshot?.lastIncludedIndex ?? 0) + entries.length;

/** One step of the core. It is also the `out` of the embedded Raft member. */
class Step extends PartPort {
  readonly #state: OrderedState;
  readonly #now: Ticks;
  readonly #out: Effects<Ordered>;
  /** The events for Raft, which must not be re-entered. */
  readonly #events: Event<Raft>[] = [];

  constructor(state: OrderedState, now: Ticks, out: Effects<Ordered>) {
    super();
    this.#state = state;
    this.#now = now;
    this.#out = out;
  }

  run(event: Event<Ordered>): void {
    this.#route(event);
    this.#submit();
    for (const next of this.#events) {
      if (next.kind === 'message') resetLostProgress(this.#state.raft, next.from, next.message);
      raft.step(this.#state.raft, next, this as Effects<Raft>);
      this.#submit();
    }
  }

  #route(event: Event<Ordered>): void {
    const state = this.#state;
    const { log, outbox } = state;
    if (event.kind === 'start') {
      if (event.restarted) state.nonce = drawNonce(this.#out);
      this.#writeIncarnation();
    }
    if (event.kind === 'request') {
      const data = admit(log, event, this.#out, () => this.#flush(event.id), {
        entries: outbox.length,
        bytes: state.outboxBytes,
      });
      if (data === undefined) return this.#compact();
      outbox.push({ id: event.id, data });
      state.outboxBytes += data.length;
    } else if (event.kind === 'message' && event.message?.kind === 'submit') {
      if (state.nodes.includes(event.from) && isSubmission(event.message, event.from)) this.#propose(event.message);
      else this.ignore('a malformed message, or one from outside the group');
    } else if (event.kind === 'timeout' && event.timer === 'resubmit') {
      if (!state.isIncarnationDurable) return this.#writeIncarnation();
      state.isSubmitted = false;
      state.backoff = Math.min(2 * state.backoff, BACKOFF_MAX);
    } else if ('token' in event && event.token === 'incarnation') {
      state.isIncarnationDurable = event.kind === 'persisted';
      if (!state.isIncarnationDurable) this.#out.setTimer('resubmit', log.retransmitTicks);
    } else this.#events.push(event as Event<Raft>);
  }

  #compact(): void {
    const { log } = this.#state;
    compact(log, log.checkpoint?.index ?? 0);
    // A checkpoint is restored only from a log snapshot.
    if (this.buggify(EARLY_CHECKPOINT))
      this.#events.push({ kind: 'request', now: this.#now, id: null, request: { kind: 'take-snapshot' } });
  }

  #flush(name: RequestId | null): void {
    const id = name === null ? null : { scope: 0, name };
    this.#events.push({ kind: 'request', now: this.#now, id, request: { kind: 'take-snapshot' } });
  }

  #writeIncarnation(): void {
    this.#out.persist('incarnation', { kind: 'incarnation', format: FORMAT, incarnation: this.#state.incarnation });
  }

  /** On an old copy of its disk, a member finds its incarnation number in the log, which rejects its batches. */
  #skipUsedIncarnation(): void {
    const state = this.#state;
    const own = state.sessions.get(state.self);
    if (own === undefined || !state.isIncarnationDurable || !excludes(own, state)) return;
    state.incarnation = own.incarnation + 1;
    state.isIncarnationDurable = false;
    state.committed = 0;
    state.isSubmitted = false;
    this.#out.cancelTimer('resubmit');
    this.#writeIncarnation();
  }

  #submit(): void {
    const state = this.#state;
    this.#skipUsedIncarnation();
    const { self, incarnation, nonce, outbox } = state;
    const { leader } = state.raft.volatile;
    if (outbox.length === 0 || state.isSubmitted || !state.isIncarnationDurable || leader === null) return;
    const [page = []] = pagesOf(outbox);
    const messages = page.map(({ data }) => data);
    const submission: Submission = {
      kind: 'submit',
      origin: self,
      incarnation,
      nonce,
      sequence: state.committed,
      messages,
    };
    state.isSubmitted = true;
    this.#out.setTimer('resubmit', (state.backoff * state.log.retransmitTicks) as Ticks);
    if (leader === self) this.#propose(submission);
    else this.#out.send(leader, submission);
  }

  #propose(data: Submission): void {
    // Raft measures the real size.
    const request = { kind: 'propose', commands: [{ data, bytes: 1 }] } as const;
    this.#events.push({ kind: 'request', now: this.#now, id: null, request });
  }

  override indicate(indication: RaftIndication): void {
    if (indication.kind === 'leader-changed') this.#state.isSubmitted = false;
  }

  override apply(command: RaftCommand, token?: Raft['Token']): void {
    const result = execute(this.#state, command);
    if (token !== undefined) this.#events.push({ kind: 'applied', now: this.#now, token, result });
    this.#deliver();
    if (command.kind !== 'apply' || this.#state.raft.leadership === null) return;
    // Followers would learn of the commit only with the next heartbeat. A read makes the leader send one now.
    const request = { kind: 'read', queries: [], consistency: 'read-index' } as const;
    this.#events.push({ kind: 'request', now: this.#now, id: 'announce', request });
  }

  /** Only a flush has a scoped id. This core learns every other outcome from the log. */
  override reply(id: RequestId | null, reply: Raft['Reply']): void {
    if (typeof id !== 'object' || id === null) return;
    const rejection = { kind: 'rejected', reason: 'invalid', detail: 'The checkpoint could not be written.' } as const;
    this.#out.reply((id as ScopedName).name, reply.kind === 'snapshot-taken' ? { kind: 'accepted' } : rejection);
  }

  /** The requests that have just been committed belong to this member's last entries, or lie within a checkpoint. */
  #deliver(): void {
    const { log, self } = this.#state;
    const ids = this.#takeCommitted().reverse();
    deliverUpTo(log, log.delivered, this.#out);
    let ownLeft = log.entries.slice(log.delivered - log.base).filter(({ origin }) => origin === self).length;
    const acknowledge = (): void => {
      while (ids.length > ownLeft) this.#out.reply(ids.pop() ?? null, { kind: 'accepted' });
    };
    acknowledge();
    deliverUpTo(log, lastIndex(log), this.#out, ({ origin }) => {
      if (origin === self) ownLeft--;
      acknowledge();
    });
  }

  #takeCommitted(): (RequestId | null)[] {
    const state = this.#state;
    const own = state.sessions.get(state.self);
    if (own?.incarnation !== state.incarnation || own.nonce !== state.nonce || own.sequence === state.committed)
      return [];
    const committed = state.outbox.splice(0, own.sequence - state.committed);
    for (const { data } of committed) state.outboxBytes -= data.length;
    state.committed = own.sequence;
    state.isSubmitted = false;
    state.backoff = 1;
    this.#out.cancelTimer('resubmit');
    return committed.map(({ id }) => id);
  }

  protected override get out(): PartPort {
    return this.#out as PartPort;
  }

  protected override scope(name: Name): Name {
    return name;
  }

  protected override tag(_field: string, value: unknown): unknown {
    return value;
  }
}

/**
 * A follower on an old copy of its disk rejects entries that it has acknowledged. Raft would ignore that until the next
 * election. If the rejection was only delayed, the reset costs a probe.
 */
function resetLostProgress({ leadership }: Raft['State'], from: NodeId, message: Raft['Message'] | null): void {
  if (message?.kind !== 'append-entries-reply' || message.success) return;
  const peer = leadership?.peers.find(({ node }) => node === from);
  if (peer !== undefined && message.hintIndex < peer.matchIndex) peer.matchIndex = 0 as typeof peer.matchIndex;
}

/** @internal */
export function execute(state: OrderedMachine, command: RaftCommand): RaftResult {
  const { log, sessions } = state;
  switch (command.kind) {
    case 'apply':
      return { kind: 'applied', results: command.commands.map(({ data }) => commit(state, data as Submission)) };
    case 'query':
      return { kind: 'answered', answers: [] };
    case 'snapshot': {
      const { base, entries, checkpoint } = log;
      return {
        kind: 'snapshot',
        data: plainToBytes({ base, entries, checkpoint, sessions } satisfies MachineSnapshot),
      };
    }
    case 'restore': {
      const snapshot = plainFromBytes(command.data) as MachineSnapshot;
      state.sessions = snapshot.sessions;
      if (snapshot.base > lastIndex(log)) {
        compact(log, snapshot.base);
        log.checkpoint = snapshot.checkpoint;
      }
      for (const entry of snapshot.entries.slice(lastIndex(log) - snapshot.base)) append(log, entry);
      return { kind: 'restored' };
    }
  }
}

/** Returns whether a session belongs to a later incarnation, or to another one with the same number. */
const excludes = (session: Session, { incarnation, nonce }: Omit<Session, 'sequence'>): boolean =>
  session.incarnation > incarnation || (session.incarnation === incarnation && session.nonce !== nonce);

/** Appends the messages of a committed batch, except those that an earlier copy has appended. */
function commit({ log, sessions }: OrderedMachine, submission: Submission): void {
  const { origin, incarnation, nonce, sequence, messages } = submission;
  const session = sessions.get(origin);
  if (session !== undefined && excludes(session, submission)) return;
  const next = session?.incarnation === incarnation ? session.sequence : 0;
  if (sequence > next || sequence + messages.length <= next) return;
  for (const data of messages.slice(next - sequence)) append(log, { origin, data });
  sessions.set(origin, { incarnation, nonce, sequence: sequence + messages.length });
}

const isSubmission = ({ origin, incarnation, nonce, sequence, messages }: Submission, from: NodeId): boolean =>
  origin === from &&
  isSequence(incarnation) &&
  isSequence(nonce) &&
  isSequence(sequence) &&
  Array.isArray(messages) &&
  messages.every(isMessageData);
