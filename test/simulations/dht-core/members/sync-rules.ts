/** Follows the comparisons that a member makes for transfers, anti-entropy, `check` and `repair`. */

import type { Replicas } from '@troupe/dht';
import type { NodeId, RequestId } from '@troupe/protocol';
import type { BodyOf, Cursor } from '../../../../packages/dht/src/core/messages/messages.ts';
import { failed, UNAVAILABLE } from '../reference/grammar.ts';
import { except, placed } from '../reference/quorums.ts';
import { rowSize, rowsOf } from '../reference/versions.ts';
import { sum } from '../run.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';

const PROPERTY = PROPERTIES.sync;

interface Pair {
  readonly peer: NodeId;
  readonly partition: number;
}

interface Comparison {
  readonly purpose: 'transfer' | 'anti-entropy' | 'check' | 'repair';
  readonly request: RequestId | null;
  readonly found: { key: string; peer: NodeId }[];
  readonly skipped: Pair[];
  remaining: Pair[];
  /** The position in the first remaining pair, once its peer has reported the differing roots. */
  cursor?: Cursor | undefined;
  inFlight?: { id?: number; since: number; resendAt: number; wasResent?: boolean } | undefined;
}

export class SyncRules {
  readonly running = new Set<Comparison>();
  progress = { kind: 'transfer', epoch: 0, done: 0, total: 0, keys: 0, bytes: 0 };
  readonly #member: Expected;
  readonly #watchers: (RequestId | null)[] = [];
  #turn = 0;

  constructor(member: Expected) {
    this.#member = member;
  }

  /** A future owner pulls from every holder that can have data. After a loss, the other partitions are compared too. */
  onEpoch(): void {
    const { ring, self } = this.#member;
    for (const comparison of this.running) {
      comparison.skipped.push(...comparison.remaining.splice(0));
      this.#continue(comparison);
    }
    const empty = (ring.next ?? []).filter(({ since }) => since === ring.epoch).map(({ id }) => id);
    const pairs = this.#pairs(({ owners, next, holders }) => {
      const isAffected = next !== null || ring.lost.length > 0;
      return isAffected && (next ?? owners).includes(self) ? except(holders, empty) : [];
    });
    this.progress = { kind: 'transfer', epoch: ring.epoch, done: 0, total: pairs.length, keys: 0, bytes: 0 };
    this.#start('transfer', pairs);
  }

  onRequest(purpose: 'check' | 'repair' | 'transfer', request: RequestId | null): void {
    if (purpose === 'transfer') {
      const transfer = this.#find(purpose);
      if (request !== null) this.#watchers.push(request);
      if (transfer === undefined) this.#reportProgress();
      else if (transfer.inFlight === undefined) this.#ask(transfer);
    } else if (this.running.size < 16) this.#start(purpose, this.#shared(), request);
    else this.#member.replies(PROPERTY, request, failed(UNAVAILABLE));
  }

  /** Reachable peers take turns, one at a time. */
  onAntiEntropyDue(): void {
    const member = this.#member;
    const peers = except(member.peers, member.suspected);
    if (peers.length === 0 || this.#find('anti-entropy') !== undefined) return;
    const peer = peers[(member.actual.writer + this.#turn++) % peers.length] as NodeId;
    const pairs = this.#shared().filter((pair) => pair.peer === peer);
    if (pairs.length === 0) member.sends(PROPERTY, peer, { kind: 'ping' });
    else this.#start('anti-entropy', pairs);
  }

  onAnswer(from: NodeId, body: BodyOf<'compared' | 'chunk'>): void {
    const comparison = this.running.values().find(({ inFlight }) => inFlight?.id === body.id);
    if (comparison === undefined || (body.kind === 'chunk') !== (comparison.cursor !== undefined)) return;
    if (body.kind === 'chunk') this.#receive(comparison, from, body);
    else
      comparison.remaining = comparison.remaining.filter(
        ({ peer, partition }) => peer !== from || body.partitions.includes(partition),
      );
    const cursor = (body.kind === 'chunk' && body.cursor) || ([0, null] as const);
    comparison.cursor = comparison.remaining[0]?.peer === from ? cursor : undefined;
    if (comparison.purpose === 'transfer') this.progress.done = this.progress.total - comparison.remaining.length;
    this.#continue(comparison);
  }

  onTick(): void {
    const { now, settings } = this.#member;
    for (const comparison of this.running) {
      const { inFlight, remaining } = comparison;
      if (inFlight === undefined) continue;
      if (now < inFlight.since + settings.timeoutTicks) {
        if (now >= inFlight.resendAt) this.#ask(comparison);
      } else if (comparison.purpose === 'transfer') {
        if (!inFlight.wasResent) this.#ask(comparison);
        Object.assign(inFlight, { since: now, resendAt: now, wasResent: false });
        this.#reportProgress();
      } else {
        comparison.skipped.push(...remaining.splice(0, firstPeerOf(remaining).length));
        comparison.cursor = undefined;
        this.#continue(comparison);
      }
    }
  }

  #receive({ purpose, found, remaining }: Comparison, peer: NodeId, chunk: BodyOf<'chunk'>): void {
    const member = this.#member;
    const missing = rowsOf(chunk).filter((row) => (purpose === 'check' ? member.lacks(...row) : member.merge(...row)));
    for (const [key] of missing) {
      found.push({ key, peer });
      if (purpose === 'check') continue;
      if (purpose === 'transfer') this.progress.keys++;
      else member.count('antiEntropyRepairs');
    }
    if (purpose === 'transfer') this.progress.bytes += sum(rowsOf(chunk), rowSize);
    if (chunk.cursor === null) remaining.shift();
  }

  #find(purpose: Comparison['purpose']): Comparison | undefined {
    return this.running.values().find((each) => each.purpose === purpose);
  }

  #shared(): Pair[] {
    return this.#pairs(({ owners }) => (owners.includes(this.#member.self) ? owners : []));
  }

  #pairs(sourcesOf: (replicas: Replicas) => readonly NodeId[]): Pair[] {
    const { me, peers, ring } = this.#member;
    const sources = me === undefined ? [] : placed(ring).map(sourcesOf);
    const pairs: Pair[] = [];
    for (const peer of peers)
      for (const [partition, ids] of sources.entries()) if (ids.includes(peer)) pairs.push({ peer, partition });
    return pairs;
  }

  #start(purpose: Comparison['purpose'], remaining: Pair[], request: RequestId | null = null): void {
    const comparison = { purpose, request, remaining, found: [], skipped: [] };
    this.running.add(comparison);
    this.#continue(comparison);
  }

  #continue(comparison: Comparison): void {
    const member = this.#member;
    const { purpose, request, found, skipped, remaining } = comparison;
    comparison.inFlight = undefined;
    if (purpose === 'transfer') this.#reportProgress();
    if (remaining.length > 0) {
      if (purpose !== 'transfer' || !member.settings.pacedTransfers) this.#ask(comparison);
      return;
    }
    this.running.delete(comparison);
    const unreachable = [...new Set(skipped.map(({ peer }) => peer))];
    if (request !== null)
      member.replies(PROPERTY, request, { behind: found.length, samples: found.slice(0, 100), unreachable });
  }

  /** A resend keeps the id, and the wait grows with the time that has passed. */
  #ask(comparison: Comparison): void {
    const member = this.#member;
    const { now } = member;
    const { purpose, remaining, cursor } = comparison;
    const inFlight = (comparison.inFlight ??= { since: now, resendAt: now });
    inFlight.wasResent = now > inFlight.since;
    inFlight.resendAt = now + member.settings.retryTicks + (now - inFlight.since);
    if (purpose === 'transfer' && cursor !== undefined && member.full.has(member.self)) return;
    const { peer, partition } = remaining[0] as Pair;
    const partitions = firstPeerOf(remaining).map((pair) => pair.partition);
    const body = cursor ? ({ kind: 'pull', partition, cursor } as const) : ({ kind: 'compare', partitions } as const);
    if (inFlight.id !== undefined) member.sends(PROPERTY, peer, { ...body, id: inFlight.id });
    else member.mustBeNew(PROPERTY, (inFlight.id = member.sends(PROPERTY, peer, body).id));
  }

  #reportProgress(): void {
    for (const request of this.#watchers.splice(0)) this.#member.replies(PROPERTY, request, this.progress);
  }
}

const firstPeerOf = (pairs: readonly Pair[]): Pair[] => pairs.filter(({ peer }) => peer === pairs[0]?.peer);
