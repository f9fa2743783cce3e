/**
 * Reliable, FIFO and causal broadcast for members that crash and recover, over links that lose messages.
 *
 * A member writes each message to its log before it delivers, sends or acknowledges it. The origin sends a message once.
 * A member that has entries which a peer may lack probes that peer, and sends what the echo shows to be missing,
 * whatever its origin. An entry is dropped when every member has stored it and a checkpoint covers it.
 *
 * A restarted member probes its peers before it writes. Their echoes show whether it runs on an old copy of its disk.
 * Its own messages wait for `restartQuorum` members, however long that takes.
 *
 * A vector has one count of messages for each origin, in the order of the sorted group.
 */
import {
  assertOption,
  type Core,
  type Effects,
  type NodeId,
  type RequestEvent,
  type RequestId,
  type Shape,
  TroupeError,
} from '@troupe/protocol';
import { drawNonce, needsNoCopies } from '@troupe/protocol/internal';
import { plainFromBytes } from '@troupe/state-machine';
import { isSequence, sortedGroup } from '../group.ts';
import {
  admit,
  append,
  type Checkpoint,
  compact,
  createLog,
  type DeliveryLog,
  deliverUpTo,
  isMessageData,
  type LogEntry,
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

/** A restarted member waits this multiple of `retransmitTicks` for peers that do not answer. */
const RESTART_PERIODS = 10;

/** @internal */
type Vector = readonly number[];

/** @internal */
interface Entry extends LogEntry {
  /** The number of earlier messages from the same origin. */
  readonly sequence: number;
  /** The messages that must be delivered first. Empty unless the order is causal. */
  readonly after: Vector;
  /** The nonce of the incarnation that sent this message, and that of the origin's previous message. */
  readonly nonce: number;
  readonly previousNonce: number;
}

/** @internal */
interface Echo {
  readonly kind: 'echo';
  readonly probe: number;
  readonly received: Vector;
  readonly stored: Vector;
  /** The messages that the probing member is known to have stored. */
  readonly acknowledged: Vector;
  /** The nonce of the latest message that originated at the probing member. */
  readonly nonce: number;
}

/** @internal `stable` counts the messages that the sender knows all members to have stored. */
type LoggedMessage =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[]; readonly stable: Vector }
  | { readonly kind: 'probe'; readonly probe: number }
  | Echo;

/** @internal */
interface StoredLog {
  readonly format: number;
  readonly base: number;
  readonly entries: Entry[];
  readonly counts: Vector;
  readonly nonces: readonly number[];
  readonly checkpoint: Checkpoint | null;
}

/** @internal Replaces the entries after `previous`, so a failed write can be repeated. Null keeps the checkpoint. */
interface LogRecord extends StoredLog {
  readonly previous: number;
}

interface Peer {
  stored: Vector;
  /** The number of the outstanding probe, or of the next one. */
  probe: number;
  /** The latest delivery when the outstanding probe was first sent. Later entries may still be in flight. */
  probed: number | null;
}

interface Position {
  readonly base: number;
  readonly index: number;
  readonly checkpoint: number;
  readonly counts: Vector;
}

/** @internal */
interface LoggedState {
  readonly self: NodeId;
  readonly nodes: readonly NodeId[];
  readonly isCausal: boolean;
  readonly log: DeliveryLog<Entry>;
  /** Counts the messages that have entered the log. */
  readonly received: number[];
  /** By origin: the nonce of the latest message that has entered the log. */
  readonly nonces: number[];
  nonce: number;
  /** The peers that have not answered a probe since the restart. */
  readonly unanswered: Set<NodeId>;
  /** How many more periods writes wait for those peers. */
  waitPeriods: number;
  readonly restartQuorum: number;
  /** By origin and sequence number: messages that wait for earlier ones. */
  readonly early: readonly Map<number, Entry>[];
  readonly peers: Map<NodeId, Peer>;
  /** By sequence number: the requests that wait for their write. */
  readonly requests: Map<number, RequestId>;
  /** The requests that wait for the write of the checkpoint. */
  flushes?: (RequestId | null)[];
  stored: Position;
  /** One write is in flight at a time, so a failure leaves no gap. */
  writing: Position | 'failed' | null;
  isTimerSet: boolean;
}

/** The shape of `durableReliable`, `durableFifo` and `durableCausal`. */
export type LoggedBroadcast<M, State = unknown> = Shape<{
  Options: DurableBroadcastOptions;
  Durable: StoredLog;
  State: LoggedState;
  Message: LoggedMessage;
  Timer: 'retransmit';
  Token: 'log';
  Record: LogRecord;
  Request: DurableBroadcastRequest<M, State>;
  Reply: DurableBroadcastReply;
  Indication: DurableBroadcastIndication<M, State>;
}>;

type Out = Effects<LoggedBroadcast<unknown>>;

/**
 * Creates a broadcast that survives restarts, and delivers each sender's messages in order. It needs no `perfectLink`.
 * After a restart, a member indicates its latest checkpoint and then replays the later deliveries. It needs a majority
 * only once, before its next broadcast.
 *
 * Members keep a message until all have stored it. While one is down, the logs of the others fill up to their limits.
 *
 * @typeParam State The state in the checkpoints of the layer above.
 */
export function durableFifo<M, State = unknown>(): Core<LoggedBroadcast<M, State>> {
  return needsNoCopies(loggedBroadcast('durable-fifo', false)) as Core<LoggedBroadcast<M, State>>;
}

/** Creates a reliable broadcast that survives restarts. It is `durableFifo`, because a log keeps that order anyway. */
export const durableReliable: typeof durableFifo = durableFifo;

/** Like `durableFifo`, but also delivers each message after all those that its sender had delivered. */
export function durableCausal<M, State = unknown>(): Core<LoggedBroadcast<M, State>> {
  return needsNoCopies(loggedBroadcast('durable-causal', true)) as Core<LoggedBroadcast<M, State>>;
}

function loggedBroadcast(name: string, isCausal: boolean): Core<LoggedBroadcast<unknown>> {
  return {
    name,
    init: (options, durable) => recover(options, durable, isCausal),
    fold(durable, { previous, ...record }) {
      mustHaveFormat(record);
      const { base = 0, entries = [], checkpoint = null } = durable ?? {};
      entries.length = previous - base;
      for (const entry of record.entries) entries.push(entry);
      if (record.base > base) entries.splice(0, record.base - base);
      return { ...record, entries, checkpoint: record.checkpoint ?? checkpoint };
    },
    progress: ({ log }) => log.delivered,
    rebuild,
    step(state, event, out) {
      if (event.kind === 'start') onStart(state, event.restarted, out);
      else if (event.kind === 'request') onRequest(state, event, out);
      else if (event.kind === 'message') onMessage(state, event.from, event.message, out);
      else if (event.kind === 'timeout') onTimeout(state, out);
      else if (event.kind === 'persisted') onPersisted(state, out);
      else state.writing = 'failed';
      dropStable(state);
      write(state, out);
      if (state.flushes !== undefined && state.stored.checkpoint === (state.log.checkpoint?.index ?? 0))
        for (const id of state.flushes.splice(0)) out.reply(id, { kind: 'accepted' });
      if (state.isTimerSet) return;
      state.isTimerSet =
        state.writing === 'failed' ||
        state.unanswered.size > 0 ||
        state.peers.values().some((peer) => isBehind(state, peer));
      if (state.isTimerSet) out.setTimer('retransmit', state.log.retransmitTicks);
    },
  };
}

/** Extends one member's log with the messages that only others have. Each log is in causal order, and so is the result. */
function rebuild(options: DurableBroadcastOptions, others: readonly StoredLog[]): StoredLog | undefined {
  for (const other of others) mustHaveFormat(other);
  // Among copies from different moments, only the latest is sure to have all that the others have dropped.
  const sizeOf = ({ counts }: StoredLog): number => counts.reduce((sum, count) => sum + count, 0);
  const [first, ...rest] = others.toSorted((a, b) => sizeOf(b) - sizeOf(a));
  if (first === undefined) return undefined;
  const nodes = sortedGroup(options);
  const [counts, nonces] = [[...first.counts], [...first.nonces]];
  for (const entry of rest.flatMap(({ entries }) => entries)) {
    const at = nodes.indexOf(entry.origin);
    if (entry.sequence !== counts[at]) continue;
    counts[at] = entry.sequence + 1;
    nonces[at] = entry.nonce;
    first.entries.push(entry);
  }
  return { ...first, counts, nonces };
}

function recover(options: DurableBroadcastOptions, durable: StoredLog | undefined, isCausal: boolean): LoggedState {
  mustHaveFormat(durable);
  const nodes = sortedGroup(options);
  const { self, restartQuorum = Math.floor(nodes.length / 2) + 1 } = options;
  assertOption(
    Number.isInteger(restartQuorum) && restartQuorum >= 1 && restartQuorum <= nodes.length,
    `options.restartQuorum to be an integer from 1 to ${nodes.length}`,
    restartQuorum,
  );
  const zeros = nodes.map(() => 0);
  const { base = 0, entries = [], checkpoint = null, counts = zeros, nonces = zeros } = durable ?? {};
  const log = { ...createLog<Entry>(options), base, checkpoint };
  for (const entry of entries) append(log, entry);
  // Every member had stored the messages that have left the log.
  const dropped = counts.map((count, at) => entries.find(({ origin }) => origin === nodes[at])?.sequence ?? count);
  return {
    self,
    nodes,
    isCausal,
    log,
    received: [...counts],
    nonces: [...nonces],
    nonce: 0,
    unanswered: new Set(),
    waitPeriods: RESTART_PERIODS,
    restartQuorum,
    early: nodes.map(() => new Map()),
    peers: new Map(nodes.filter((id) => id !== self).map((id) => [id, { stored: dropped, probe: 0, probed: null }])),
    requests: new Map(),
    stored: { base, index: lastIndex(log), checkpoint: checkpoint?.index ?? 0, counts },
    writing: null,
    isTimerSet: false,
  };
}

function onStart(state: LoggedState, restarted: boolean, out: Out): void {
  deliverUpTo(state.log, state.stored.index, out);
  if (!restarted) return;
  state.nonce = drawNonce(out);
  for (const [id, peer] of state.peers) {
    state.unanswered.add(id);
    probe(state, id, peer, out);
  }
}

function onRequest(state: LoggedState, event: RequestEvent<DurableBroadcastRequest<unknown>>, out: Out): void {
  const { log, self, nodes, received, nonces, nonce } = state;
  const data = admit(log, event, out, () => (state.flushes ??= []).push(event.id));
  if (data === undefined) return;
  const at = nodes.indexOf(self);
  const sequence = (received[at] as number)++;
  const after = state.isCausal ? state.stored.counts : [];
  append(log, { origin: self, data, sequence, after, nonce, previousNonce: nonces[at] as number });
  nonces[at] = nonce;
  if (event.id !== null) state.requests.set(sequence, event.id);
}

function onMessage(state: LoggedState, from: NodeId, message: LoggedMessage, out: Out): void {
  const peer = state.peers.get(from);
  if (peer === undefined || !isMessage(state, message))
    return out.ignore('a malformed message, or one from outside the group');
  if (message.kind === 'probe')
    return out.send(from, {
      kind: 'echo',
      probe: message.probe,
      received: [...state.received],
      stored: state.stored.counts,
      acknowledged: peer.stored,
      nonce: state.nonces[state.nodes.indexOf(from)] as number,
    });
  if (message.kind === 'entries') {
    // Without this, the log of a member that cannot reach one peer would grow for as long as the others broadcast.
    for (const each of state.peers.values()) each.stored = merged(each.stored, message.stable);
    for (const entry of message.entries) receive(state, entry, out);
    return;
  }
  mustHaveCurrentDisk(state, from, message);
  state.unanswered.delete(from);
  peer.stored = merged(peer.stored, message.stored);
  if (message.probe !== peer.probe || peer.probed === null) return;
  const sent = state.log.entries.values().take(Math.max(0, peer.probed - state.log.base));
  const [entries, more] = pagesOf(sent.filter((entry) => !includes(state, message.received, entry)));
  peer.probe++;
  peer.probed = null;
  if (entries !== undefined) out.send(from, { kind: 'entries', entries, stable: stableCounts(state) });
  if (more !== undefined) probe(state, from, peer, out);
}

/** A member on an old disk would reuse sequence numbers, and its peers would drop the new messages as duplicates. */
function mustHaveCurrentDisk(state: LoggedState, peer: NodeId, echo: Echo): void {
  const { self, stored } = state;
  const at = state.nodes.indexOf(self);
  const count = echo.received[at] as number;
  // A delayed echo can refer to a message that has left the log.
  const nonce =
    count === state.received[at]
      ? state.nonces[at]
      : state.log.entries.findLast(({ origin, sequence }) => origin === self && sequence === count)?.previousNonce;
  const hasOwn = count <= (stored.counts[at] as number) && (nonce === undefined || nonce === echo.nonce);
  // A rebuilt store lacks the member's own messages that no peer has received.
  if (hasOwn && covers(stored.counts, echo.acknowledged.with(at, 0))) return;
  const message = `The member ${self} lacks messages that ${peer} knows it to have stored, so its store is an old copy or was lost. Start it on its current disk, or start with storage.join.`;
  throw new TroupeError('TROUPE_CORE_OPTIONS', message, { data: { member: self, peer, isOlderCopy: true } });
}

function receive(state: LoggedState, entry: Entry, out: Out): void {
  const { log, received, nonces, early } = state;
  const origin = state.nodes.indexOf(entry.origin);
  const ahead = entry.sequence - (received[origin] as number);
  if (ahead < 0) return out.ignore('a duplicate message');
  if (ahead > log.limits.entries) return out.ignore('a message that is too far ahead');
  early[origin]?.set(entry.sequence, entry);
  for (let before = -1; before < log.entries.length;) {
    before = log.entries.length;
    for (const [at, waiting] of early.entries()) {
      const next = waiting.get(received[at] as number);
      if (next === undefined || next.previousNonce !== nonces[at] || !covers(received, next.after)) continue;
      nonces[at] = next.nonce;
      waiting.delete((received[at] as number)++);
      append(log, next);
    }
  }
}

function onTimeout(state: LoggedState, out: Out): void {
  state.isTimerSet = false;
  if (state.writing === 'failed') state.writing = null;
  if (state.waitPeriods > 0) state.waitPeriods--;
  for (const [id, peer] of state.peers)
    if (state.unanswered.has(id) || isBehind(state, peer)) probe(state, id, peer, out);
}

function probe(state: LoggedState, to: NodeId, peer: Peer, out: Out): void {
  peer.probed ??= state.stored.index;
  out.send(to, { kind: 'probe', probe: peer.probe });
}

function awaitsEchoes({ self, nodes, unanswered, waitPeriods, restartQuorum, received, stored }: LoggedState): boolean {
  if (unanswered.size === 0) return false;
  const at = nodes.indexOf(self);
  return waitPeriods > 0 || (nodes.length - unanswered.size < restartQuorum && received[at] !== stored.counts[at]);
}

function write(state: LoggedState, out: Out): void {
  const { log, stored } = state;
  const { base } = log;
  const [index, checkpoint] = [lastIndex(log), log.checkpoint?.index ?? 0];
  const isStored = index === stored.index && checkpoint === stored.checkpoint && base === stored.base;
  if (isStored || state.writing !== null || awaitsEchoes(state)) return;
  const counts = [...state.received];
  state.writing = { base, index, checkpoint, counts };
  out.persist('log', {
    format: FORMAT,
    base,
    previous: stored.index,
    entries: log.entries.slice(stored.index - base),
    counts,
    nonces: [...state.nonces],
    checkpoint: checkpoint === stored.checkpoint ? null : log.checkpoint,
  });
}

function onPersisted(state: LoggedState, out: Out): void {
  const { log, requests } = state;
  const written = state.writing as Position;
  const fresh = log.entries.slice(state.stored.index - log.base, written.index - log.base);
  const own = fresh.filter(({ origin }) => origin === state.self);
  state.stored = written;
  state.writing = null;
  for (const entries of pagesOf(own)) {
    const stable = stableCounts(state);
    for (const to of state.peers.keys()) out.send(to, { kind: 'entries', entries, stable });
  }
  deliverUpTo(log, written.index, out, ({ origin, sequence }) => {
    if (origin !== state.self) return;
    out.reply(requests.get(sequence) ?? null, { kind: 'accepted' });
    requests.delete(sequence);
  });
}

function dropStable(state: LoggedState): void {
  const { log } = state;
  const last = log.checkpoint?.index ?? 0;
  if (last === log.base) return;
  const stable = stableCounts(state);
  let index = log.base;
  while (index < last && includes(state, stable, log.entries[index - log.base] as Entry)) index++;
  compact(log, index);
}

/** @internal Returns the messages that a member other than those in `except` may lack. It finds none in another core's state. */
export function lackedMessages(broadcast: unknown, except: readonly string[]): IteratorObject<unknown> {
  const state = broadcast as LoggedState;
  const peers = state?.early === undefined ? [] : [...state.peers].filter(([id]) => !except.includes(id));
  return (peers.length === 0 ? [] : state.log.entries)
    .values()
    .filter((entry) => peers.some(([, { stored }]) => !includes(state, stored, entry)))
    .map(({ data }) => plainFromBytes(data));
}

function stableCounts({ stored, peers }: LoggedState): Vector {
  let stable = stored.counts;
  for (const peer of peers.values()) stable = stable.map((count, at) => Math.min(count, peer.stored[at] as number));
  return stable;
}

const merged = (a: Vector, b: Vector): Vector => a.map((count, at) => Math.max(count, b[at] as number));
const covers = (a: Vector, b: Vector): boolean => b.every((count, at) => count <= (a[at] as number));
const isBehind = ({ stored }: LoggedState, peer: Peer): boolean => !covers(peer.stored, stored.counts);
const includes = ({ nodes }: LoggedState, counts: Vector, { origin, sequence }: Entry): boolean =>
  sequence < (counts[nodes.indexOf(origin)] as number);

function isMessage({ nodes }: LoggedState, message: LoggedMessage | null): boolean {
  const isVector = (value: unknown, least = nodes.length): boolean =>
    Array.isArray(value) && value.length >= least && value.length <= nodes.length && value.every(isSequence);
  const isEntry = (entry: Entry): boolean =>
    nodes.includes(entry?.origin) &&
    isSequence(entry.sequence) &&
    isSequence(entry.nonce) &&
    isVector(entry.after, 0) &&
    isMessageData(entry.data);
  if (message?.kind === 'entries')
    return isVector(message.stable) && Array.isArray(message.entries) && message.entries.every(isEntry);
  if (message?.kind === 'echo')
    return (
      isVector(message.received) &&
      isVector(message.stored) &&
      isVector(message.acknowledged) &&
      isSequence(message.nonce)
    );
  return message?.kind === 'probe' && isSequence(message.probe);
}
