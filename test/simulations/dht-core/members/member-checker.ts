/** Checks every step of one incarnation. It decides which inputs count, follows the ring, and applies the other rules. */

import { activeMembers, type Dht, type DhtMessage, type DhtRequest, type Meta, type Ring } from '@troupe/dht';
import type { Event, NodeId, RequestId } from '@troupe/protocol';
import { failed, UNAVAILABLE } from '../reference/grammar.ts';
import { except, placed, replicasOf } from '../reference/quorums.ts';
import { check, same } from '../run.ts';
import { requestRejection } from './admission-rules.ts';
import type { Expected } from './expected.ts';
import { HintRules } from './hint-rules.ts';
import { OperationRules } from './operation-rules.ts';
import { PROPERTIES } from './properties.ts';
import { PurgeRules } from './purge-rules.ts';
import { auditStore, listPage, onCompare, onFetch, onPull, onRead, onWrite, scanPage } from './replica-rules.ts';
import { SyncRules } from './sync-rules.ts';
import { TimerRules } from './timer-rules.ts';

/** The circumstances of a start. */
interface Start {
  readonly ring: Ring;
  readonly meta: Meta | null;
  readonly isRestart: boolean;
}

export class MemberChecker {
  readonly member: Expected;
  readonly #start: Start;
  readonly #operations: OperationRules;
  readonly #sync: SyncRules;
  readonly #hints: HintRules;
  readonly #purge: PurgeRules;
  readonly #timer: TimerRules;
  readonly #lostPartitions = new Set<number>();
  #isTransferDurable = false;
  #proposedAt = -Infinity;

  constructor(member: Expected, start: Start) {
    this.member = member;
    this.#start = start;
    this.#operations = new OperationRules(member);
    this.#sync = new SyncRules(member);
    this.#hints = new HintRules(member);
    this.#timer = new TimerRules(member);
    this.#purge = new PurgeRules(member, this.#timer);
  }

  /** @param batchId the id that the step gives to a new batch */
  check(event: Event<Dht>, batchId: number, tickAt: number): void {
    const { member } = this;
    const { batches } = this.#operations;
    member.now = event.now;
    if (event.kind === 'start') this.#onStart();
    else if (event.kind === 'timeout') this.#onTick();
    else if (event.kind === 'request') this.#onRequest(event.id, event.request, batchId);
    else if (event.kind !== 'message') member.onDiskResult(event.kind === 'persist-failed' ? event.reason : null);
    else if (this.#accepts(event.from, event.message)) this.#onMessage(event.from, event.message);
    this.#purge.endStep(batches.values());
    member.endStep(event.kind === 'timeout');
    const hasRequests = batches.size + this.#sync.running.size > 0 || this.#purge.led !== undefined;
    this.#timer.endStep(event.kind === 'timeout', hasRequests, tickAt);
  }

  onMemory(id: NodeId, isFull: boolean): void {
    const { member } = this;
    member.full[isFull && (id === member.self || member.active.includes(id)) ? 'add' : 'delete'](id);
    if (id === member.self) this.#pingPeers();
  }

  #pingPeers(): void {
    for (const to of this.member.peers) this.member.sends(PROPERTIES.ring, to, { kind: 'ping' });
  }

  #onStart(): void {
    const { member } = this;
    const { ring, meta, isRestart } = this.#start;
    const { incarnation } = member.actual;
    const isRight = meta === null ? incarnation > 0 === isRestart : incarnation === meta.incarnation;
    check(PROPERTIES.ring, 'only a loss of data changes the incarnation', isRight, incarnation);
    member.mustHaveOwnHashes();
    if (meta === null) member.savesMeta();
    member.useRing(member.ring);
    this.#sync.progress.epoch = member.ring.epoch;
    this.#timer.restart('antiEntropyTicks');
    this.#timer.restart('purgeTicks');
    if (ring.epoch > member.ring.epoch) this.#onRing(ring);
    else this.#onEpoch();
    this.#pingPeers();
  }

  #onTick(): void {
    this.#timer.onTick();
    this.#operations.onTick();
    this.#sync.onTick();
    this.#checkReadiness();
    if (this.#timer.isDue('antiEntropyTicks')) {
      this.#timer.restart('antiEntropyTicks');
      this.#sync.onAntiEntropyDue();
    }
    if (this.member.me === undefined) return;
    this.#timer.onSweep();
    this.#hints.onTick();
    this.#purge.onTick();
  }

  /** Data counts only between members of one epoch, and at most one purge phase apart. */
  #accepts(from: NodeId, { epoch, generation, clock, isFull, body }: DhtMessage): boolean {
    const { member } = this;
    const { ring } = member;
    const isCurrent = epoch === ring.epoch && member.me !== undefined;
    member.isOutdated ||= isCurrent && generation >= member.generation + 2;
    if (member.isOutdated) return false;
    member.clock = Math.max(member.clock, clock);
    if (from !== member.self) this.onMemory(from, isFull === true);
    if (body.kind === 'ring') return same(body.ring.layout, ring.layout);
    if (epoch < ring.epoch) member.sends(PROPERTIES.ring, from, { kind: 'ring', ring });
    if (epoch > ring.epoch) member.sends(PROPERTIES.ring, from, { kind: 'ping' });
    return isCurrent && member.active.includes(from) && generation + 2 > member.generation;
  }

  #onMessage(from: NodeId, { generation, body }: DhtMessage): void {
    const { member } = this;
    switch (body.kind) {
      case 'ring':
        return this.#onRing(body.ring);
      case 'write':
        return onWrite(member, from, body);
      case 'read':
        return onRead(member, from, body);
      case 'compare':
        return onCompare(member, from, body);
      case 'pull':
        return onPull(member, from, body);
      case 'written':
      case 'values':
        return this.#operations.onAnswer(from, body);
      case 'handoff':
        return this.#hints.onHandoff(from, body);
      case 'handed-off':
        return this.#hints.onAnswer(from, body.id);
      case 'purge':
        return this.#purge.onPhase(from, generation, body);
      case 'purged':
        return this.#purge.onAnswer(from, body);
      case 'compared':
      case 'chunk':
        this.#sync.onAnswer(from, body);
        return this.#checkReadiness();
      case 'transferred':
        if (from !== member.self) return;
        this.#isTransferDurable = true;
        return this.#checkReadiness();
    }
  }

  #onRequest(id: RequestId | null, request: DhtRequest, batchId: number): void {
    const { member } = this;
    const code = requestRejection(member.ring.layout, request);
    if (code !== undefined) return member.replies(PROPERTIES.input, id, failed(code));
    switch (request.kind) {
      case 'batch':
        return this.#operations.onBatch(batchId, id, request);
      case 'reserve':
        return this.#operations.onReserve(batchId, id, request);
      case 'store':
        return this.#operations.onStore(id, request);
      case 'fetch':
        return onFetch(member, id, request);
      case 'list':
        return member.replies(
          PROPERTIES.scans,
          id,
          member.isOutdated ? failed(UNAVAILABLE) : listPage(member, request),
        );
      case 'scan':
        return member.replies(PROPERTIES.scans, id, scanPage(member, request));
      case 'status':
        auditStore(member);
        return member.replies(PROPERTIES.store, id, this.#status());
      case 'ring':
        this.#onRing(request.ring);
        return member.replies(PROPERTIES.ring, id, { kind: 'done' });
      case 'suspect':
        member.suspected = except(request.members, [member.self]);
        return member.replies(PROPERTIES.ring, id, { kind: 'done' });
      default:
        return this.#sync.onRequest(request.kind, id);
    }
  }

  #onRing(ring: Ring): void {
    const { member } = this;
    const { ring: old, me, peers, self } = member;
    if (member.isOutdated || ring.epoch <= old.epoch) return;
    const ended = ring.transitions - old.transitions;
    const wasAwaited = activeMembers(ring).some(({ id, since }) => id === self && since === me?.since);
    member.isOutdated = this.#start.meta !== null && wasAwaited && ended > Number(old.next !== null);
    if (member.isOutdated) return member.history.reach('an older copy is detected');
    member.useRing(ring);
    member.generation = 0;
    member.savesMeta();
    for (const [key, entry] of member.entries) {
      const isHandedOver = ended > 0 && !member.holds(key) && replicasOf(old, key).owners.includes(self);
      if (isHandedOver || member.me?.since !== me?.since) member.discard(key, entry);
    }
    for (const to of new Set([...peers, ...member.peers])) member.sends(PROPERTIES.ring, to, { kind: 'ring', ring });
    this.#onEpoch();
    for (const rules of [this.#operations, this.#hints, this.#purge]) rules.onNewRing();
  }

  #onEpoch(): void {
    const { ring } = this.member;
    for (const [partition, { owners }] of placed(ring).entries())
      if (owners.length === 0) this.#lostPartitions.add(partition);
    this.#isTransferDurable = false;
    this.#proposedAt = -Infinity;
    this.#sync.onEpoch();
    this.member.emits(PROPERTIES.ring, { to: 'host', body: { kind: 'ring', ring, transfer: this.#sync.progress } });
    this.#checkReadiness();
  }

  #checkReadiness(): void {
    const { member } = this;
    const { ring, self, me } = member;
    if (me === undefined) {
      const since = activeMembers(ring).find(({ id }) => id === self)?.since;
      if (since !== undefined)
        this.#proposes({ kind: 'rejoin', id: self, since, incarnation: member.actual.incarnation });
      return;
    }
    const { done, total } = this.#sync.progress;
    const isDraining = member.isLeaving && this.#operations.batches.values().some(({ running }) => running.size > 0);
    if (ring.next === null || done < total || isDraining) return;
    if (this.#isTransferDurable) this.#proposes({ kind: 'ready', id: self, epoch: ring.epoch });
    else if (member.hints.size === 0)
      member.acknowledges(PROPERTIES.ring, member.message(self, { kind: 'transferred' }));
  }

  #proposes(command: object): void {
    const { member } = this;
    if (member.now - this.#proposedAt < member.settings.timeoutTicks) return;
    this.#proposedAt = member.now;
    member.emits(PROPERTIES.ring, { to: 'host', body: { kind: 'propose', command } });
  }

  #status(): object {
    const { member } = this;
    const { self, ring, me, suspected, entries, tombstones, diskFailure, counters } = member;
    const isOwner = ring.members.some(({ id, since }) => id === self && since === me?.since);
    const role = member.isLeaving ? 'leaving' : isOwner ? 'active' : 'joining';
    return {
      role: me === undefined ? 'outside' : role,
      ring,
      suspected,
      keys: entries.size - tombstones.size,
      tombstones: tombstones.size,
      hints: member.hints.size,
      lostPartitions: [...placed(ring).keys()].filter((partition) => this.#lostPartitions.has(partition)),
      transfer: this.#sync.progress,
      diskFailure,
      isOutdated: member.isOutdated || undefined,
      memoryProblem: member.actual.memoryProblem,
      counters,
    };
  }
}
