/**
 * Authenticates client requests and keeps them until they have a result.
 *
 * With MACs, a faulty client can build a request that only some replicas can authenticate (the "Big MAC" attack).
 * Replicas therefore endorse requests to each other, under three rules:
 *
 * 1. A request that f+1 replicas endorse is authentic, because one of them is correct.
 * 2. A request starts the view-change timer only once a quorum endorses it, so the primary can authenticate it too.
 * 3. After any MAC of a client has failed, the primary orders that client's requests only once a quorum endorses them.
 *
 * In `signed` mode a request has a signature and MACs. A replica accepts it by its MAC, but verifies the signature before
 * it orders, forwards or endorses it. A request from a correct primary is therefore acceptable to every backup, and one
 * with an invalid signature never starts the view-change timer.
 *
 * @paper Clement et al.: Making Byzantine fault tolerant systems tolerate Byzantine faults (NSDI 2009)
 */

import type { NodeId, RequestId } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { startRetransmission, takeRetransmission } from '@troupe/state-machine';
import { type ClientRequest, parseRequest, requestFrameBytesMax } from './batch.ts';
import { equalTags } from './frames.ts';
import { isUnordered, REQUESTS_IN_FLIGHT_MAX } from './messages.ts';
import { primaryOf } from './options.ts';
import { sendingTicks } from './pacing.ts';
import { broadcast, drop, type Replica, reply, send } from './replica.ts';
import { cachedReply, verdictOf } from './sessions.ts';
import type { DropReason } from './shape.ts';
import type { Pending } from './state.ts';

/** A request that no quorum endorses, or a read, is dropped after this many retransmission periods. */
export const REQUEST_AGE_MAX = 50;
/** A request that a quorum has endorsed is forwarded again once in this many periods. */
const REFORWARD_PERIODS = 4;
/**
 * A forward costs the group several times as much as ordering the request. Forwarding for every client would keep an
 * overloaded group from recovering, so the clients take turns.
 */
const FORWARDS_PER_PERIOD_MAX = threshold('pbft.requests.forwardsPerPeriodMax', 4, [1]);
const NO_RESULT = new Uint8Array(0);

/** Checks the client's MAC or else its signature, unless this replica has already accepted the same request. */
export function hasValidTag(replica: Replica, request: ClientRequest): boolean {
  const { state, settings, cryptography } = replica;
  const { client, digest, tags } = request;
  const isSigned = settings.authentication === 'signed';
  const own = settings.nodes.indexOf(settings.self);
  const at = isSigned ? 0 : own;
  const known = state.pending.get(digest)?.request.tags[at];
  if (known !== undefined && equalTags(known, tags[at] as string)) return true;
  const mac = tags[isSigned ? own + 1 : own];
  if (mac !== undefined && equalTags(cryptography.mac(client, digest), mac)) return true;
  return isSigned && isProvable(replica, request);
}

/** In `signed` mode, verifies the signature, which convinces every replica. In `mac` mode, endorsements replace it. */
export function isProvable({ state, settings, cryptography }: Replica, request: ClientRequest): boolean {
  if (settings.authentication === 'mac') return true;
  const { client, digest, tags } = request;
  const known = state.pending.get(digest)?.request;
  const checked = known !== undefined && known.tags[0] === tags[0] ? known : request;
  checked.hasValidSignature ??= cryptography.verify(client, digest, tags[0] as string);
  return checked.hasValidSignature;
}

export function wasExecuted({ state }: Replica, request: ClientRequest): boolean {
  return cachedReply(state.sessions, request)?.digest === request.digest;
}

/** Authenticates a request that another replica passed on. If that fails, the client becomes a suspect. */
export function authenticateRelayed(replica: Replica, request: ClientRequest): boolean {
  if (wasExecuted(replica, request) || hasValidTag(replica, request)) return true;
  if (replica.settings.authentication === 'signed') return false;
  suspect(replica, request.client);
  return endorsers(replica, request.digest) > replica.settings.faults;
}

export function suspect(replica: Replica, client: string): void {
  const { state, settings } = replica;
  if (settings.authentication !== 'mac' || state.suspects.has(client) || !settings.clients.includes(client)) return;
  state.suspects.add(client);
  for (const { request } of state.pending.values()) if (request.client === client) endorse(replica, request.digest);
}

/** Counts the replicas that endorse a request. This replica endorses every pending request. */
function endorsers({ state }: Replica, digest: string): number {
  let count = state.pending.has(digest) ? 1 : 0;
  for (const digests of state.endorsements.values()) if (digests.has(digest)) count++;
  return count;
}

export function isEndorsed(replica: Replica, digest: string): boolean {
  return endorsers(replica, digest) >= replica.rules.quorum(replica.settings);
}

function endorse(replica: Replica, digest: string): void {
  const { endorsed } = replica.state.period;
  if (endorsed.has(digest) || endorsed.size >= endorsementsMax(replica)) return;
  endorsed.add(digest);
  broadcast(replica, { kind: 'endorse', request: digest });
}

function endorsementsMax({ settings }: Replica): number {
  return 2 * settings.pendingMax * settings.clients.length;
}

export function onEndorse(replica: Replica, sender: NodeId, digest: string): void {
  const digests = replica.state.endorsements.get(sender) ?? new Set();
  replica.state.endorsements.set(sender, digests);
  digests.delete(digest);
  digests.add(digest);
  if (digests.size > endorsementsMax(replica)) digests.delete(digests.values().next().value as string);
}

export function onForward(replica: Replica, sender: NodeId, frame: Uint8Array): void {
  const request = parseRequest(frame, replica.settings, replica.cryptography);
  if (request === undefined || isUnordered(request.message.mode)) return replica.ignore('invalid forward');
  onEndorse(replica, sender, request.digest);
  if (!authenticateRelayed(replica, request) || !(wasExecuted(replica, request) || isProvable(replica, request)))
    return replica.ignore('unauthenticated forward');
  if (admit(replica, request, null) === 'overloaded') {
    // A faulty client must not be able to fill the primary's queue and then have the backups time out.
    const oldest = [...replica.state.pending.values()].find(
      (other) => other.request.client === request.client && !other.isProposed,
    );
    if (oldest !== undefined) discard(replica, oldest, 'overloaded');
    admit(replica, request, null);
  }
  endorse(replica, request.digest);
}

/** Counts a request against its client's limits. Returns false if it does not fit. */
function reserve({ state, settings }: Replica, { client, frame }: ClientRequest): boolean {
  const usage = state.usage.get(client) ?? { count: 0, bytes: 0 };
  const bytesMax = REQUESTS_IN_FLIGHT_MAX * requestFrameBytesMax(settings);
  if (usage.count >= settings.pendingMax || usage.bytes + frame.length > bytesMax) return false;
  usage.count++;
  usage.bytes += frame.length;
  state.usage.set(client, usage);
  return true;
}

export function release({ state }: Replica, { client, frame }: ClientRequest): void {
  const usage = state.usage.get(client);
  if (usage === undefined) return;
  usage.count--;
  usage.bytes -= frame.length;
}

/** Answers an authenticated request from the reply cache, or keeps it until it has a result. */
export function admit(replica: Replica, request: ClientRequest, waiter: RequestId | null): 'overloaded' | undefined {
  const { state } = replica;
  const pending = state.pending.get(request.digest);
  if (pending !== undefined && pending.request.tags[0] !== request.tags[0] && !isProvable(replica, pending.request)) {
    // A faulty replica has damaged the signature of the earlier copy, which must not keep this one out.
    discard(replica, pending, 'superseded');
    return admit(replica, request, waiter);
  }
  if (pending !== undefined) {
    if (waiter === null) return undefined;
    if (pending.waiter !== null) drop(replica, pending.waiter, 'superseded');
    pending.waiter = waiter;
  } else if (!tryAnswer(replica, request, waiter)) {
    if (!reserve(replica, request)) return 'overloaded';
    state.pending.set(request.digest, { request, waiter, age: 0, isProposed: false });
    if (state.suspects.has(request.client)) endorse(replica, request.digest);
  }
  return undefined;
}

/** Answers a request whose outcome is known. Returns false if it has none yet. */
function tryAnswer(replica: Replica, request: ClientRequest, waiter: RequestId | null): boolean {
  const { sessions } = replica.state;
  const verdict = verdictOf(sessions, request);
  if (verdict === 'next' || verdict === 'early') return false;
  if (verdict === 'expired') {
    reply(replica, waiter, request, NO_RESULT, sessions.get(request.client)?.nextEpoch);
    return true;
  }
  const cached = cachedReply(sessions, request);
  const { mode, operation } = request.message;
  if (cached?.digest !== request.digest) {
    // An empty query replaces a withdrawn one. Its client only needs to learn that the timestamp has been used.
    if (mode === 'query' && operation.length === 0) reply(replica, waiter, request, NO_RESULT);
    else if (waiter !== null) drop(replica, waiter, 'stale');
    return true;
  }
  if (cached.result === null) {
    if (mode !== 'query') return false;
    // The query was skipped, or its answer is not in the checkpoint.
    // The current state is not older than the ordered query, so it serves as well.
    if (waiter !== null) addRead(replica, request, waiter, replica.state.lastExecuted);
    return true;
  }
  reply(replica, waiter, request, cached.result);
  return true;
}

/** Answers and removes those of the given pending requests whose outcome is known. */
export function answerPending(replica: Replica, digests: Iterable<string>): void {
  const { pending } = replica.state;
  for (const digest of digests) {
    const entry = pending.get(digest);
    if (entry === undefined || !tryAnswer(replica, entry.request, entry.waiter)) continue;
    pending.delete(digest);
    release(replica, entry.request);
  }
}

/** Queues a query for the machine, which runs it once `barrier` has executed. */
export function addRead(replica: Replica, request: ClientRequest, waiter: RequestId | null, barrier: number): void {
  if (reserve(replica, request)) replica.state.reads.push({ request, waiter, barrier, age: 0 });
  else drop(replica, waiter, 'overloaded');
}

export function discard(replica: Replica, { request, waiter }: Pending, reason: DropReason): void {
  replica.state.pending.delete(request.digest);
  release(replica, request);
  drop(replica, waiter, reason);
}

/**
 * Ages the pending requests by one period, and forwards each client's oldest executable request to the other replicas.
 *
 * @returns the digest of the oldest request that justifies a view change if it does not execute
 */
export function agePending(replica: Replica): string | null {
  const { state, settings } = replica;
  answerPending(replica, state.pending.keys());
  const clients = new Set<string>();
  const waiting: Pending[] = [];
  let oldest: string | null = null;
  for (const pending of state.pending.values()) {
    const { request } = pending;
    const age = pending.age++;
    const isNext = verdictOf(state.sessions, request) === 'next';
    const isDue = isNext && isEndorsed(replica, request.digest);
    const sending = sendingTicks(request.frame.length, settings.nodes.length);
    if (isDue) oldest ??= request.digest;
    if (!isDue && age > REQUEST_AGE_MAX + sending / settings.retransmitTicks) {
      discard(replica, pending, 'stale');
    } else if (isNext && age > 0 && !clients.has(request.client)) {
      clients.add(request.client);
      if (sending === 0 && isDue && age % REFORWARD_PERIODS !== 1) continue;
      // The primary must receive the request for which it may be replaced.
      if (request.digest === state.watched) forward(replica, pending);
      else waiting.push(pending);
    }
  }
  const lastTurn = ({ request }: Pending): number => state.usage.get(request.client)?.forwardedAt ?? 0;
  waiting.sort((a, b) => lastTurn(a) - lastTurn(b));
  for (const pending of waiting.slice(0, FORWARDS_PER_PERIOD_MAX.value)) forward(replica, pending);
  return oldest;
}

function forward(replica: Replica, pending: Pending): void {
  const { state, settings } = replica;
  const { request } = pending;
  const usage = state.usage.get(request.client);
  if (usage !== undefined) usage.forwardedAt = state.periods;
  if (!isProvable(replica, request)) return discard(replica, pending, 'unauthenticated');
  const sending = sendingTicks(request.frame.length, settings.nodes.length);
  if (sending > 0) return forwardLarge(replica, pending, sending);
  state.period.endorsed.add(request.digest);
  broadcast(replica, { kind: 'forward', request: request.frame });
}

/** Endorses a large request by its digest. The request itself follows later, with backoff, to replicas that may lack it. */
function forwardLarge(replica: Replica, pending: Pending, sending: number): void {
  const { state, settings, durable, now } = replica;
  const { digest, frame } = pending.request;
  endorse(replica, digest);
  pending.forward ??= startRetransmission(now, sending);
  if (!takeRetransmission(pending.forward, now, sending)) return;
  for (const node of settings.nodes) {
    // The primary may have dropped the request since it endorsed it.
    const mayLack = node === primaryOf(settings, durable.view) || state.endorsements.get(node)?.has(digest) !== true;
    if (node !== settings.self && mayLack) send(replica, node, { kind: 'forward', request: frame });
  }
}
