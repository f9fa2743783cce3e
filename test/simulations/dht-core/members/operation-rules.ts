/** Follows each operation that a member coordinates: the replicas that it must ask, and when it must end with which result. */

import type { BatchRequest, Entry, Operation, Result } from '@troupe/dht';
import type { NodeId, RequestId } from '@troupe/protocol';
import { BATCHES_MAX } from '../../../../packages/dht/src/core/member/direct-replica.ts';
import type { ReserveRequest, StoreRequest } from '../../../../packages/dht/src/core/messages/direct-requests.ts';
import type { BodyOf } from '../../../../packages/dht/src/core/messages/messages.ts';
import { failed, UNAVAILABLE, UNKNOWN } from '../reference/grammar.ts';
import { among, type Demand, demandOf, except, firstAsked, isMet } from '../reference/quorums.ts';
import { allowance, chunksOf, columnsOf, join, type Row, readOf, rowSize, sizeOf } from '../reference/versions.ts';
import { same, sum } from '../run.ts';
import { nextStamp, operationRejection, siblingOf, stamped, type Write, writesOf } from './admission-rules.ts';
import type { Expected } from './expected.ts';
import { PROPERTIES } from './properties.ts';
import { declines } from './replica-rules.ts';

const PROPERTY = PROPERTIES.operations;

interface Running {
  readonly index: number;
  readonly operation: Operation;
  readonly answers: Map<NodeId, Entry | null>;
  awaits: 'clocks' | 'values' | 'copies';
  demand: Demand;
  entry: Entry | null;
}

interface Batch {
  readonly id: number;
  readonly epoch: number;
  readonly running: Map<number, Running>;
  readonly results: Result[];
  /** `undefined` for a reservation. */
  request: RequestId | null | undefined;
  generation: number;
  startedAt: number;
  sentAt: number;
  resends: number;
}

export class OperationRules {
  readonly batches = new Map<number, Batch>();
  readonly #member: Expected;
  /** The requests that the current step must send for one batch. */
  #due: { readonly to: NodeId; readonly running: Running }[] = [];

  constructor(member: Expected) {
    this.#member = member;
  }

  onBatch(id: number, request: RequestId | null, { operations, token, epoch }: BatchRequest): void {
    const member = this.#member;
    const batch = this.#open(id, request, token, epoch);
    for (const [index, operation] of operations.entries()) {
      const code = operationRejection(member, operation);
      if (code !== undefined) this.#finish(batch, index, failed(code));
      else if (operation.kind === 'get' || member.ring.layout.conflicts !== 'siblings')
        this.#start(batch, index, operation, null);
      else if (operation.kind === 'delete' && operation.context?.length === 0)
        this.#finish(batch, index, { kind: 'written' });
      else this.#start(batch, index, operation, siblingOf(member, operation as Write));
    }
    this.#claim(batch);
  }

  onReserve(id: number, request: RequestId | null, { token, epoch }: ReserveRequest): void {
    const member = this.#member;
    const isUnable =
      member.diskFailure !== null || member.full.has(member.self) || this.batches.size >= BATCHES_MAX.value;
    if (isUnable || member.isBacklogged || declines(member, epoch, false))
      return member.replies(PROPERTY, request, { kind: 'declined', ring: member.ringAfter(epoch) });
    this.#open(id, undefined, token, epoch);
    member.replies(PROPERTY, request, { kind: 'reserved', reservation: id, stamp: nextStamp(member), now: member.now });
  }

  onStore(request: RequestId | null, store: StoreRequest): void {
    const member = this.#member;
    const batch = this.batches.get(store.reservation);
    if (batch === undefined || batch.request !== undefined)
      return member.replies(PROPERTY, request, { kind: 'declined', ring: null });
    const isCurrent = batch.epoch === member.ring.epoch;
    Object.assign(batch, { request, startedAt: member.now, sentAt: member.now, resends: 0 });
    for (const [index, write] of writesOf(store).entries()) {
      const stamp = store.stamp + (store.offsets[index] as number);
      const entry = stamped(write, stamp, store.writer, store.now);
      member.clock = Math.max(member.clock, stamp);
      record(member.history.started, write.key, entry);
      if (isCurrent) member.merge(write.key, entry);
      else this.#start(batch, index, write, entry);
    }
    member.history.reach(isCurrent ? 'a direct write is stored' : 'a direct write crosses a ring change');
    if (!isCurrent) return this.#claim(batch);
    this.batches.delete(batch.id);
    member.count('writes', store.counted);
    member.acknowledges(PROPERTIES.durability, { to: request, body: { kind: 'stored' } });
  }

  onAnswer(from: NodeId, body: BodyOf<'written' | 'values'>): void {
    const batch = this.batches.get(body.id);
    if (batch === undefined) return;
    const written = body.indexes.length === 0 ? 'clocks' : 'copies';
    const brings = body.kind === 'values' ? 'values' : written;
    for (const running of batch.running.values()) {
      const position = body.indexes.indexOf(running.index);
      if (running.awaits !== brings || running.answers.has(from) || (brings !== 'clocks' && position < 0)) continue;
      const entry = (body.kind === 'values' && body.entries[position]) || null;
      running.answers.set(from, entry);
      if (entry !== null) running.entry = join(running.entry, entry);
      if (brings !== 'clocks') this.#finishIfMet(batch, running);
      else if (this.#hasClocks(running, 0)) this.#ask(running, 0);
    }
    this.#claim(batch);
  }

  onTick(): void {
    const { now, settings } = this.#member;
    for (const batch of this.batches.values()) {
      const transit = allowance(
        sum(batch.running.values(), ({ entry }) => sizeOf(entry)),
        settings.retryTicks,
      );
      if (now >= batch.startedAt + settings.timeoutTicks) this.#giveUp(batch);
      else if (now >= batch.sentAt + (settings.retryTicks << batch.resends) + transit)
        this.#resend(batch, batch.resends + 1);
    }
  }

  /** Answers from an earlier epoch do not count. A write keeps its version. */
  onNewRing(): void {
    const { me, ring, settings, suspected } = this.#member;
    if (me === undefined) for (const batch of this.batches.values()) this.#giveUp(batch);
    for (const batch of this.batches.values()) {
      batch.generation = 0;
      for (const running of batch.running.values()) {
        running.answers.clear();
        running.demand = demandOf(ring, settings, running.operation, suspected);
        if (running.operation.kind === 'get') Object.assign(running, { awaits: 'values', entry: null });
      }
      this.#resend(batch, 0);
    }
  }

  #open(id: number, request: Batch['request'], token: number, epoch: number): Batch {
    const member = this.#member;
    const times = { startedAt: member.now, sentAt: member.now, resends: 0 };
    const batch = { id, request, epoch, running: new Map(), results: [], generation: member.generation, ...times };
    member.mustBeNew(PROPERTY, id);
    member.clock = Math.max(member.clock, Math.min(token, 2 ** 52));
    this.batches.set(id, batch);
    return batch;
  }

  #start(batch: Batch, index: number, operation: Operation, entry: Entry | null): void {
    const { ring, settings, suspected, self } = this.#member;
    const demand = demandOf(ring, settings, operation, suspected);
    const awaits = operation.kind === 'get' ? 'values' : entry === null ? 'clocks' : 'copies';
    const running: Running = { index, operation, demand, entry, awaits, answers: new Map() };
    if (awaits === 'clocks') running.answers.set(self, null);
    batch.running.set(index, running);
    this.#ask(running, 0);
  }

  /** A write to a majority waits for a majority's clocks. A sloppy one does not wait for slow or suspected owners. */
  #hasClocks({ demand: { groups, holders, isSloppy }, answers }: Running, resends: number): boolean {
    const known = [...answers.keys()];
    if (groups.every(({ members, needed }) => needed <= members.length / 2)) return true;
    if (isSloppy && (resends > 0 || except(holders, [...known, ...this.#member.suspected]).length === 0)) return true;
    return groups.every(({ members }) => members.length === 0 || among(members, known).length > members.length / 2);
  }

  #ask(running: Running, resends: number): void {
    const member = this.#member;
    const { operation, demand, answers } = running;
    if (running.awaits === 'clocks' && this.#hasClocks(running, resends)) {
      member.clock = nextStamp(member);
      running.entry = stamped(operation as Write, member.clock, member.actual.writer, member.now);
      running.awaits = 'copies';
      answers.clear();
    }
    const answered = [...answers.keys()];
    let targets = demand.holders;
    if (running.awaits === 'values' && resends === 0) targets = firstAsked(demand, member.self, member.suspected);
    if (running.awaits === 'copies') {
      record(member.history.started, operation.key, running.entry as Entry);
      const fallbacks = except(demand.fallbacks, member.suspected);
      if (resends === 0) targets = [...except(targets, member.suspected), ...fallbacks].slice(0, targets.length);
      else targets = [...targets, ...fallbacks.slice(0, except(targets, answered).length + resends - 1)];
    }
    for (const to of except(targets, answered)) this.#due.push({ to, running });
  }

  #finishIfMet(batch: Batch, running: Running): void {
    const member = this.#member;
    const { index, operation, demand, answers, entry } = running;
    if (!isMet(demand, [...answers.keys()])) return;
    if (operation.kind !== 'get') {
      record(member.history.acknowledged, operation.key, entry as Entry);
      return this.#finish(batch, index, { kind: 'written' });
    }
    const stale = [...answers.keys()].filter((id) => !same(answers.get(id), entry));
    if (running.awaits === 'values' && stale.length > 0 && demand.repair !== 'never') {
      member.count('readRepairs');
      running.awaits = 'copies';
      for (const id of stale) answers.delete(id);
      if (demand.repair === 'later') this.#due.push(...stale.map((to) => ({ to, running })));
      else if (!isMet(demand, [...answers.keys()])) return this.#ask(running, 0);
    }
    this.#finish(batch, index, readOf(member.ring.layout, entry));
  }

  #resend(batch: Batch, resends: number): void {
    Object.assign(batch, { resends, sentAt: this.#member.now });
    for (const running of batch.running.values()) this.#ask(running, resends);
    this.#claim(batch);
  }

  #giveUp(batch: Batch): void {
    batch.request ??= null;
    for (const { index, operation, demand, answers, awaits, entry } of batch.running.values()) {
      const suffices = demand.isSloppy && demand.groups[0]?.members.some((id) => answers.has(id));
      if (operation.kind !== 'get') this.#finish(batch, index, failed(awaits === 'copies' ? UNKNOWN : UNAVAILABLE));
      else this.#finish(batch, index, suffices ? readOf(this.#member.ring.layout, entry) : failed(UNAVAILABLE));
    }
    this.#claim(batch);
  }

  #finish(batch: Batch, index: number, result: Result): void {
    batch.running.delete(index);
    batch.results[index] = result;
    if (result.kind === 'failed') this.#member.history.reach(result.code);
    this.#member.count(result.kind === 'read' ? 'reads' : result.kind === 'written' ? 'writes' : 'failures');
  }

  /** The requests to one replica travel together. The reply follows the last result immediately. */
  #claim({ id, generation, request, running, results, epoch }: Batch): void {
    const member = this.#member;
    const indexesOf = (list: Running[]): number[] => list.map(({ index }) => index);
    const rowOf = ({ operation, entry }: Running): Row => [operation.key, entry as Entry];
    for (const [to, due] of Map.groupBy(this.#due.splice(0), (each) => each.to)) {
      const {
        clocks,
        values,
        copies = [],
      } = Object.groupBy(
        due.map((each) => each.running),
        ({ awaits }) => awaits,
      );
      const chunks = chunksOf(copies, member.settings.chunkBytes, (each) => rowSize(rowOf(each)));
      for (const chunk of clocks === undefined ? chunks : [[], ...chunks])
        member.sends(
          PROPERTY,
          to,
          { kind: 'write', id, indexes: indexesOf(chunk), ...columnsOf(chunk.map(rowOf)) },
          generation,
        );
      if (values === undefined) continue;
      const keys = values.map(({ operation }) => operation.key);
      const durable = values.some(({ demand }) => demand.repair === 'first');
      member.sends(PROPERTY, to, { kind: 'read', id, indexes: indexesOf(values), keys, durable }, generation);
    }
    if (running.size > 0 || request === undefined) return;
    this.batches.delete(id);
    member.replies(PROPERTY, request, { kind: 'batch', results, token: member.clock, ring: member.ringAfter(epoch) });
  }
}

function record(writes: Map<string, Entry>, key: string, entry: Entry): void {
  writes.set(key, join(writes.get(key), entry));
}
