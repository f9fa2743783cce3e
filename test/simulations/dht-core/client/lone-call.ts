/** Follows a call that has the client to itself along the README's request path, and derives its result and its time. */

import type { Failure, Operation, Result, Ring } from '@troupe/dht';
import type { NodeId } from '@troupe/protocol';
import { LARGE_REPLY_BYTES } from '../../../../packages/dht/src/core/messages/direct-requests.ts';
import { failed, MEMORY_FULL, PARTITIONED, UNAVAILABLE, UNKNOWN } from '../reference/grammar.ts';
import { among, demandOf, except, firstAsked, isMet, replicasOf } from '../reference/quorums.ts';
import { allowance } from '../reference/versions.ts';
import { check, expect, same } from '../run.ts';
import {
  type Call,
  type Exchange,
  isAnswered,
  isTurnedAway,
  membersOf,
  type Outcome,
  ofKind,
  type Peers,
  PROPERTIES,
  RETRY_TICKS,
  versionIn,
} from './peers.ts';

const PROPERTY = PROPERTIES.course;

/** Two events fell on one tick, so either order is right. */
class Tie extends Error {}

const endOf = (round: readonly Exchange[]): number => Math.max(...round.map(({ endsAt }) => endsAt));

export function coordinatorsOf({ members, next, lost }: Ring): NodeId[] {
  const future = (next ?? members).map(({ id }) => id);
  const established = except(
    among(
      future,
      members.map(({ id }) => id),
    ),
    lost,
  );
  return established.length > 0 ? established : future;
}

export class LoneCall {
  readonly #peers: Peers;
  readonly #call: Call;
  readonly #overdue: Exchange[] = [];
  #unexplained: Exchange[];
  #now: number;
  /** The earliest result so far. A late reply can overtake a retry. */
  #outcome: Outcome | undefined;

  constructor(peers: Peers, call: Call) {
    this.#peers = peers;
    this.#call = call;
    this.#unexplained = peers.log;
    this.#now = call.startedAt;
  }

  check(): void {
    const { host, ring, log } = this.#peers;
    if (new Set(log.map(({ endsAt }) => endsAt)).size < log.length) return;
    try {
      if (host.direct === undefined) this.#coordinate();
      else if (this.#call.operation.kind === 'get') this.#read(false, false);
      else if (ring.layout.conflicts === 'siblings') this.#coordinate();
      else this.#write();
    } catch (error) {
      if (error instanceof Tie) return;
      throw error;
    }
    expect(PROPERTY, 'The outcome', this.#call.outcomes, [this.#outcome]);
    expect(
      PROPERTY,
      'Further requests',
      this.#unexplained.map(({ request }) => request),
      [],
    );
  }

  #read(isRetry: boolean, large: boolean): void {
    const { operation, startedAt } = this.#call;
    const {
      settings,
      options: { preferred },
    } = this.#peers;
    const ring = this.#peers.ringAt(this.#now);
    const demand = demandOf(ring, settings, operation);
    const avoided = this.#avoided(startedAt);
    const best = firstAsked(demand, preferred, avoided);
    if (!isMet(demand, best) || among(best, avoided).length > 0) return this.#coordinate();
    const round = this.#take('fetch');
    // While all members are responsive, any one of them may rest.
    const routes = avoided.length > 0 ? [] : ring.members.map(({ id }) => firstAsked(demand, preferred, [id]));
    const asked = membersOf(round);
    check(
      PROPERTY,
      'a read asks a smallest quorum',
      isMet(demand, asked) && [best, ...routes].some((route) => same(route, asked)),
      [asked, best],
    );
    expect(
      PROPERTY,
      'The kinds of fetch',
      round.map(({ request }) => [request.keys.length, request.large, request.durable]),
      round.map((_, i) => [Number(i === 0), large, demand.repair === 'first']),
    );
    const timely = this.#wait(round, large ? allowance(LARGE_REPLY_BYTES.value, RETRY_TICKS) : 0);
    const [version, ...others] = round.map((exchange) => versionIn(exchange, operation.key));
    const agrees = version !== undefined && others.every((other) => other === version);
    if (agrees) this.#end(this.#peers.resultOf(operation.key, version), endOf(round));
    if (timely.length < round.length) return isRetry ? this.#coordinate() : this.#read(true, large);
    if (round[0]?.reply.kind === 'fetched' && version === undefined && !large) this.#read(isRetry, true);
    else if (!agrees) this.#coordinate();
  }

  #write(): void {
    const demand = demandOf(this.#peers.ringAt(this.#now), this.#peers.settings, this.#call.operation);
    if (demand.isExcessive || among(demand.holders, this.#avoided()).length > 0) return this.#coordinate();
    const reserves = this.#take('reserve');
    expect(PROPERTY, 'The reserved members', membersOf(reserves), demand.holders);
    const granted = this.#wait(reserves, 0).filter(({ reply }) => reply.kind === 'reserved');
    const stores = this.#take('store');
    expect(PROPERTY, 'The ended reservations', membersOf(stores).sort(), membersOf(granted).sort());
    if (granted.length < reserves.length) return this.#coordinate();
    const stored: NodeId[] = [];
    for (const { member, reply, endsAt } of stores.sort((a, b) => a.endsAt - b.endsAt)) {
      this.#now = endsAt;
      if (reply.kind === 'stored') stored.push(member);
      if (isMet(demand, stored) || (reply.kind === 'batch' && reply.results[0]?.kind === 'written'))
        return this.#end({ kind: 'written' });
    }
    if (stores.every(isTurnedAway)) this.#coordinate();
    else this.#end(failed(UNKNOWN));
  }

  /** @param rejection the first failure that a member has explained */
  #coordinate(tried: NodeId[] = [], rejection?: Failure): void {
    const { operation, startedAt, abandonedAt } = this.#call;
    const exchanges = this.#take('batch');
    const choices = this.#choices(tried, rejection);
    check(
      PROPERTY,
      'one suitable member coordinates',
      exchanges.length === 1 && among(membersOf(exchanges), choices).length === 1,
      [membersOf(exchanges), choices, this.#now],
    );
    const [exchange] = exchanges as [Exchange];
    const { member, reply, sentAt, endsAt } = exchange;
    const result = resultIn(exchange, operation);
    const ring = this.#peers.ringAt((this.#now = endsAt));
    const retried = [
      UNAVAILABLE,
      PARTITIONED,
      ...(replicasOf(ring, operation.key).holders.includes(member) ? [] : [MEMORY_FULL]),
    ];
    if (result.kind !== 'failed' || !retried.includes(result.code)) return this.#end(result);
    const first = rejection ?? (reply.kind === 'batch' ? result : undefined);
    const coordinators = coordinatorsOf(ring);
    tried.push(member);
    const isHopeless =
      result.code === PARTITIONED && except(coordinators, [...tried, ...this.#avoided(sentAt)]).length === 0;
    if (isHopeless || tried.length >= Math.min(5, coordinators.length)) {
      const { partitionStrategy, waitTicks = 30_000 } = this.#peers.options;
      if (partitionStrategy !== 'wait' || endsAt >= startedAt + waitTicks) return this.#end(first ?? result);
      this.#sleepUntil(endsAt + RETRY_TICKS);
      tried.length = 0;
    }
    if (this.#now >= Math.min(abandonedAt, this.#outcome?.at ?? Infinity)) this.#end(first ?? result);
    else this.#coordinate(tried, first);
  }

  /** Each preference narrows the choice, unless no member satisfies it. */
  #choices(tried: readonly NodeId[], rejection: Failure | undefined): NodeId[] {
    const ring = this.#peers.ringAt(this.#now);
    const { kind, key } = this.#call.operation;
    const untried = except(coordinatorsOf(ring), tried);
    const responsive = except(untried, this.#avoided());
    const candidates = responsive.length > 0 ? responsive : untried;
    const needsOwner = kind === 'put' && (ring.layout.conflicts === 'siblings' || rejection?.code === MEMORY_FULL);
    const owner = needsOwner ? among(replicasOf(ring, key).holders, candidates).slice(0, 1) : [];
    const preferred = candidates.filter((id) => id === this.#peers.options.preferred);
    return [owner, preferred, candidates].find((list) => list.length > 0) ?? coordinatorsOf(ring);
  }

  /** Waits for a round, and returns the replies that are in time. */
  #wait(round: readonly Exchange[], transit: number): Exchange[] {
    const firstAt = Math.min(...round.filter(isAnswered).map(({ endsAt }) => endsAt));
    let deadline = this.#now + 4 * RETRY_TICKS + transit;
    if (firstAt < deadline) deadline = firstAt + (firstAt - this.#now) + RETRY_TICKS + transit;
    if (endOf(round) < deadline) this.#now = endOf(round);
    else this.#sleepUntil(deadline);
    this.#overdue.push(...round);
    return round.filter((exchange) => exchange.endsAt <= this.#now && isAnswered(exchange));
  }

  #sleepUntil(time: number): void {
    if (this.#peers.log.some(({ endsAt }) => endsAt === time)) throw new Tie();
    this.#now = time;
  }

  /** @param queuedAt when the client last forgot old failures */
  #avoided(queuedAt = this.#now): NodeId[] {
    const recent = this.#peers.failures.filter(
      ({ endsAt }) => endsAt <= this.#now && queuedAt < endsAt + 10 * RETRY_TICKS,
    );
    return membersOf([...recent, ...this.#overdue.filter(({ endsAt }) => endsAt > this.#now)]);
  }

  #take<Kind extends Exchange['request']['kind']>(kind: Kind): Exchange<Kind>[] {
    const round = this.#unexplained.filter(({ request, sentAt }) => request.kind === kind && sentAt === this.#now);
    this.#unexplained = except(this.#unexplained, round);
    return ofKind(round, kind);
  }

  #end(result: Result, at = this.#now): void {
    if (at < (this.#outcome?.at ?? Infinity)) this.#outcome = { result, at };
  }
}

/** Returns what an exchange with a coordinator means for one of its operations. */
export function resultIn({ reply }: Exchange, { kind }: Operation, index = 0): Result {
  if (reply.kind === 'batch') return reply.results[index] as Result;
  if (reply.kind === 'failed') return reply;
  return failed(reply.kind === 'no-reply' && kind !== 'get' ? UNKNOWN : UNAVAILABLE);
}
