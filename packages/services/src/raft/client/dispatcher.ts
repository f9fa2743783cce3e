/**
 * Sends what waits to the leader, in batches: what was asked for in one turn goes as one request, and several may be under
 * way. A batch that was refused, or whose end is not known, goes again, to whoever leads then; when another is heard to
 * lead, at once, without waiting for the former: it may hang. So may one that was asked while nobody was known to lead: it is
 * given a moment alone. So whatever goes this way must be safe to repeat.
 *
 * Bounds: `OUTSTANDING_MAX` and `OUTSTANDING_BYTES_MAX` under way; `WAITING_MAX` behind them, and one more is refused.
 */
import type { NodeId } from '@troupe/protocol';
import type { RaftReply, RaftRequest } from '@troupe/raft';
import { PendingCall, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/replication';
import { raftError } from '../errors.ts';
import { isUnsendable, type Members, SILENCE_MILLISECONDS } from './members.ts';
import { cancelled, notInTime, outcomeUnknown, reasonIn, refusalError } from './refusals.ts';

/** Within what a session keeps replies for. */
const OUTSTANDING_MAX = 8_192;
/**
 * Nothing more is sent where so much is under way. 1. Large commands come all at once; 2. the leader refuses what is too much, or another
 * leads, and all of it is sent again and again; 3. members are busy with that alone, and nothing is done in time. @units bytes
 */
const OUTSTANDING_BYTES_MAX = 1 << 24;
export const WAITING_MAX = 65_536;
/** A batch wakes each thread, which takes as long as a hundred commands. Beyond so many, members work on one while the next is sent. */
const BATCH_MAX = 256;
/** @units bytes */
const BATCH_BYTES_MAX = 1 << 20;
const PAUSE_MILLISECONDS = 10;
const SWEEP_MILLISECONDS = 20;
const SILENT = { reason: 'silence', detail: 'a member that is not known to lead has not answered' };
const NO_ROOM = { reason: 'too-many-outstanding', detail: 'it waited at this handle, behind what it had sent before' };

export interface Work<Answer> {
  /** Whether anything may be sent yet. */
  isReady(): boolean;
  /** May end some of them: `items` are those in the request, in order. */
  requestOf(items: readonly PendingCall[]): { readonly request: RaftRequest; readonly items: readonly PendingCall[] };
  /** What the leader answered, to each in order. */
  answersIn(reply: RaftReply): ArrayLike<Answer>;
  /** Undefined where the leader did not answer all of its request. False: it is to go again. */
  done(item: PendingCall, answer: Answer | undefined): boolean;
  /** Whether a repeated request might have an effect that its caller must learn of. */
  readonly hasEffects: boolean;
  /** Whether it takes no leader: then one that is silent is not waited for. Default: false. */
  readonly isForAnyMember?: boolean;
}

interface Batch {
  readonly to: NodeId;
  readonly items: readonly PendingCall[];
  bytes: number;
  readonly sentAt: number;
  isGivenUp: boolean;
}

export class Dispatcher<Answer> {
  private readonly members: Members;
  private readonly work: Work<Answer>;
  private waiting: PendingCall[] = [];
  private readonly underWay = new Set<Batch>();
  /** Of work for any member: those that owe an answer for too long. They get no more meanwhile, while there are others. */
  private readonly silent = new Set<NodeId>();
  private outstanding = 0;
  private outstandingBytes = 0;
  private turn = 0;
  private isScheduled = false;
  private pause: NodeJS.Timeout | undefined;
  private sweeper: NodeJS.Timeout | undefined;
  private ending: unknown;

  constructor(members: Members, work: Work<Answer>) {
    this.members = members;
    this.work = work;
    members.onLeader((leader) => this.turnTo(leader));
  }

  get isIdle(): boolean {
    return this.waiting.length === 0 && this.underWay.size === 0;
  }

  /**
   * Resolves with what `Work.done` gives it.
   *
   * @param options checked already
   * @throws (rejects) TROUPE_RAFT_OVERLOADED, TROUPE_RAFT_CANCELLED, TROUPE_RAFT_CLOSED; what became of it
   */
  call(data: unknown, bytes: number, options: RequestOptions | undefined): Promise<unknown> {
    const signal = options?.signal;
    if (signal?.aborted === true) return Promise.reject(cancelled(signal));
    if (this.ending !== undefined) return Promise.reject(this.ending);
    if (this.waiting.length >= WAITING_MAX) return Promise.reject(overloaded());
    let resolve!: (result: unknown) => void;
    let reject!: (error: unknown) => void;
    // The optimizing compiler takes this apart: no closure is made.
    const promise = new Promise((onResult, onError) => {
      resolve = onResult;
      reject = onError;
    });
    const item = new PendingCall(data, bytes, options?.timeout ?? TIMEOUT_DEFAULT, resolve, reject);
    this.waiting.push(item);
    this.schedule();
    this.sweeper ??= setInterval(this.sweep, SWEEP_MILLISECONDS).unref();
    if (signal !== undefined) this.endWith(item, signal);
    return promise;
  }

  private endWith(item: PendingCall, signal: AbortSignal): void {
    item.endWith(signal, () => this.end(item, cancelled(signal)));
  }

  /** What is added in this turn goes together. */
  schedule(): void {
    if (this.isScheduled || this.ending !== undefined) return;
    this.isScheduled = true;
    // `queueMicrotask` would make an async resource.
    void Promise.resolve().then(this.flush);
  }

  close(error: unknown): void {
    this.ending = error;
    clearTimeout(this.pause);
    clearInterval(this.sweeper);
    for (const item of this.all()) this.end(item, error);
  }

  private get hasRoom(): boolean {
    return this.outstanding < OUTSTANDING_MAX && this.outstandingBytes < OUTSTANDING_BYTES_MAX;
  }

  private readonly flush = (): void => {
    this.isScheduled = false;
    this.setDeadlines();
    while (this.pause === undefined && this.hasRoom && this.work.isReady()) {
      const items = this.take();
      if (items.length === 0) return;
      this.send(items);
    }
  };

  /** Of the calls of this turn, which stand last: the clock is read once for all, and none has less time than it asked for. */
  private setDeadlines(): void {
    const { waiting } = this;
    const now = wholeMilliseconds();
    for (let at = waiting.length - 1; at >= 0; at--) {
      const item = waiting[at] as PendingCall;
      if (item.deadline !== 0) return;
      item.deadline = now + item.timeout;
    }
  }

  /** The next batch. Mostly that is all that waits, and the same list. */
  private take(): PendingCall[] {
    const { waiting } = this;
    let bytes = 0;
    let count = 0;
    let end = 0;
    for (let isAlone = false; end < waiting.length; end++) {
      const item = waiting[end] as PendingCall;
      if (item.isSettled) continue;
      bytes += item.bytes;
      if (count > 0 && (count === BATCH_MAX || bytes > BATCH_BYTES_MAX || isAlone || item.isAlone)) break;
      ({ isAlone } = item);
      count++;
    }
    this.waiting = waiting.slice(end);
    return count === waiting.length ? waiting : unsettled(waiting.slice(0, end));
  }

  private send(taken: readonly PendingCall[]): void {
    const { request, items } = this.work.requestOf(taken);
    if (items.length === 0) return;
    const now = wholeMilliseconds();
    const batch: Batch = { to: this.target(), items, bytes: 0, sentAt: now, isGivenUp: false };
    // At least as long as anyone waits: a large answer may take its time, and the news of another leader ends it earlier.
    let left = 1;
    for (const item of items) {
      item.batch = batch;
      batch.bytes += item.bytes;
      left = Math.max(left, item.deadline - now);
    }
    this.underWay.add(batch);
    this.outstanding += items.length;
    this.outstandingBytes += batch.bytes;
    // Asks of one timeout share a timer, so there are few of them.
    const timeout = 2 ** Math.ceil(Math.log2(left));
    void this.members.ask(batch.to, request, timeout).then((outcome) => {
      this.silent.delete(batch.to);
      if (outcome.kind !== 'replied') {
        if (isUnsendable(outcome.error)) return this.unsendable(batch, outcome.error);
        return this.missed(batch, outcome.error, outcome.kind === 'unknown', null);
      }
      const { reply } = outcome;
      if (reply.kind === 'refused') {
        const error = refusalError(reply, batch.to);
        if (error !== undefined && !batch.isGivenUp) return this.failed(batch, error);
        return this.missed(batch, reply, false, reply.leader);
      }
      if (reply.kind === 'outcome-unknown') return this.missed(batch, reply, true, reply.leader);
      this.answered(batch, reply);
    });
  }

  private target(): NodeId {
    const first = this.members.target();
    if (!this.silent.has(first)) return first;
    const others = this.members.ids.filter((id) => !this.silent.has(id));
    return others.length === 0 ? first : (others[this.turn++ % others.length] as NodeId);
  }

  private answered(batch: Batch, reply: RaftReply): void {
    this.giveUp(batch);
    const answers = this.work.answersIn(reply);
    const { items } = batch;
    const isWhole = answers.length === items.length;
    // Also of one that was given up: its items may stand elsewhere in another by now, so places are those in this batch.
    const again: PendingCall[] = [];
    for (let at = 0; at < items.length; at++) {
      const item = items[at] as PendingCall;
      if (!item.isSettled && !this.work.done(item, isWhole ? answers[at] : undefined)) again.push(item);
    }
    if (again.length > 0) this.goAgain(again, false);
    this.schedule();
  }

  private failed(batch: Batch, error: Error): void {
    this.giveUp(batch);
    for (const item of batch.items) if (!item.isSettled) item.fail(error);
    this.schedule();
  }

  /** Too much together, or one of them at fault: the leader is not. */
  private unsendable(batch: Batch, error: Error): void {
    if (batch.isGivenUp) return;
    const [first] = batch.items;
    if (batch.items.length === 1) this.end(first as PendingCall, error);
    this.giveUp(batch);
    for (const item of batch.items) item.isAlone = true;
    this.goAgain(batch.items, true);
    this.schedule();
  }

  private missed(batch: Batch, last: unknown, isUnsure: boolean, leader: NodeId | null): void {
    if (batch.isGivenUp) return;
    this.giveUp(batch);
    this.members.missed(batch.to, leader);
    // A disk that fails is why nobody leads, and says more than that.
    for (const item of batch.items) if (reasonIn(item.last) !== 'disk-failed') item.last = last;
    this.goAgain(batch.items, isUnsure);
    // One that leads is asked at once; else it takes a moment until there is one.
    const next = this.members.leader;
    if (next !== null && next !== batch.to && !this.silent.has(next)) return this.schedule();
    if (next === null) this.members.look();
    this.wait();
  }

  /** Another leads: what the former has not answered goes there. Should it have been done, its session knows. */
  private turnTo(leader: NodeId): void {
    for (const batch of [...this.underWay]) {
      if (batch.to === leader) continue;
      this.giveUp(batch);
      this.goAgain(batch.items, true);
    }
    clearTimeout(this.pause);
    this.pause = undefined;
    this.schedule();
  }

  private giveUp(batch: Batch): void {
    if (batch.isGivenUp) return;
    batch.isGivenUp = true;
    this.underWay.delete(batch);
    this.outstanding -= batch.items.length;
    this.outstandingBytes -= batch.bytes;
  }

  private goAgain(items: readonly PendingCall[], isUnsure: boolean): void {
    const left = unsettled(items);
    if (isUnsure) for (const item of left) item.isUnsure = true;
    this.waiting = [...left, ...this.waiting];
  }

  private wait(): void {
    this.pause ??= setTimeout(() => {
      this.pause = undefined;
      this.schedule();
    }, PAUSE_MILLISECONDS);
  }

  private *all(): Generator<PendingCall> {
    yield* this.waiting;
    for (const { items } of this.underWay) yield* items;
  }

  private readonly sweep = (): void => {
    const now = wholeMilliseconds();
    for (const item of this.all()) if (!item.isSettled && item.deadline < now) this.end(item, undefined);
    // While nothing may be sent nobody else takes them away.
    this.waiting = unsettled(this.waiting);
    for (const batch of [...this.underWay]) {
      if (now - batch.sentAt < SILENCE_MILLISECONDS) continue;
      if (this.work.isForAnyMember === true && unsettled(batch.items).length > 0) this.passOver(batch);
      else if (!this.isWaitedFor(batch)) this.missed(batch, SILENT, true, null);
    }
    if (!this.isIdle) return;
    clearInterval(this.sweeper);
    this.sweeper = undefined;
  };

  /** It goes to another too, and the first answer counts. Who leads is not forgotten by that: it may only be slow. */
  private passOver(batch: Batch): void {
    this.silent.add(batch.to);
    if (this.members.ids.every((id) => this.silent.has(id))) return;
    this.giveUp(batch);
    this.goAgain(batch.items, true);
    this.schedule();
  }

  /** Who leads is waited for, as long as anybody waits. Another would have said at once that it does not lead. */
  private isWaitedFor({ to, items }: Batch): boolean {
    return to === this.members.leader && items.some(({ isSettled }) => !isSettled);
  }

  /** Fails it. Without an error: its time is over. */
  private end(item: PendingCall, error: unknown): void {
    if (item.isSettled) return;
    if (this.work.hasEffects && item.mayBeDone) item.fail(outcomeUnknown(error, item.last));
    else
      item.fail(error ?? notInTime(this.members.whyNobodyLeads ?? item.last ?? (this.hasRoom ? undefined : NO_ROOM)));
  }
}

export const unsettled = (items: readonly PendingCall[]): PendingCall[] => items.filter(({ isSettled }) => !isSettled);

/** A fraction would be an object of its own in each call. */
const wholeMilliseconds = (): number => Math.ceil(performance.now());

function overloaded(): Error {
  return raftError(
    'TROUPE_RAFT_OVERLOADED',
    `Expected at most ${WAITING_MAX} requests that wait at this handle, got one more. Await some before the next.`,
  );
}
