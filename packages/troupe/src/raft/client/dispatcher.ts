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
import { raftError } from '../errors.ts';
import { isUnsendable, type Members, SILENCE_MILLISECONDS } from './members.ts';
import { notInTime, outcomeUnknown, reasonIn, refusalError } from './refusals.ts';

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

/** One call that waits for its end. */
export interface Pending {
  readonly bytes: number;
  readonly deadline: number;
  isSettled: boolean;
  isUnderWay: boolean;
  /** Its batch could not be answered: whether that is its own fault shows once it goes by itself. */
  isAlone: boolean;
  /** An attempt ended without saying whether it was done. */
  isUnsure: boolean;
  /** How the last attempt ended. */
  last: unknown;
  fail(error: unknown): void;
}

export interface Work<P extends Pending, A> {
  /** Whether anything may be sent yet. */
  isReady(): boolean;
  /** May end some of them: `items` are those in the request, in order. */
  requestOf(items: readonly P[]): { readonly request: RaftRequest; readonly items: readonly P[] };
  /** What the leader answered, to each in order. */
  answersIn(reply: RaftReply): readonly A[];
  /** Undefined where the leader did not answer all of its request. False: it is to go again. */
  done(item: P, answer: A | undefined): boolean;
  /** Whether a repeated request might have an effect that its caller must learn of. */
  readonly hasEffects: boolean;
}

interface Batch<P> {
  readonly to: NodeId;
  readonly items: readonly P[];
  readonly bytes: number;
  readonly sentAt: number;
  isGivenUp: boolean;
}

export class Dispatcher<P extends Pending, A> {
  private readonly members: Members;
  private readonly work: Work<P, A>;
  private waiting: P[] = [];
  private readonly underWay = new Set<Batch<P>>();
  private outstanding = 0;
  private outstandingBytes = 0;
  private isScheduled = false;
  private pause: NodeJS.Timeout | undefined;
  private sweeper: NodeJS.Timeout | undefined;
  private ending: unknown;

  constructor(members: Members, work: Work<P, A>) {
    this.members = members;
    this.work = work;
    members.onLeader((leader) => this.turnTo(leader));
  }

  get isIdle(): boolean {
    return this.waiting.length === 0 && this.underWay.size === 0;
  }

  /** @throws TROUPE_RAFT_OVERLOADED, TROUPE_RAFT_CLOSED */
  add(item: P): void {
    if (this.ending !== undefined) throw this.ending;
    if (this.waiting.length >= WAITING_MAX)
      throw raftError(
        'TROUPE_RAFT_OVERLOADED',
        `Expected at most ${WAITING_MAX} requests that wait at this handle, got one more. Await some before the next.`,
      );
    this.waiting.push(item);
    this.schedule();
    this.sweeper ??= setInterval(() => this.sweep(), SWEEP_MILLISECONDS).unref();
  }

  /** What is added in this turn goes together. */
  schedule(): void {
    if (this.isScheduled || this.pause !== undefined || this.ending !== undefined) return;
    this.isScheduled = true;
    // `queueMicrotask` would make an async resource.
    void Promise.resolve().then(() => {
      this.isScheduled = false;
      this.flush();
    });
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

  private flush(): void {
    while (this.pause === undefined && this.hasRoom && this.work.isReady()) {
      const items = this.take();
      if (items.length === 0) return;
      this.send(items);
    }
  }

  private take(): P[] {
    const items: P[] = [];
    let bytes = 0;
    let taken = 0;
    for (const item of this.waiting) {
      const isFull = items.length >= BATCH_MAX || bytes + item.bytes > BATCH_BYTES_MAX;
      if (items.length > 0 && (isFull || item.isAlone || items[0]?.isAlone === true)) break;
      taken++;
      if (item.isSettled) continue;
      items.push(item);
      bytes += item.bytes;
    }
    this.waiting = taken === this.waiting.length ? [] : this.waiting.slice(taken);
    return items;
  }

  private send(taken: readonly P[]): void {
    const { request, items } = this.work.requestOf(taken);
    if (items.length === 0) return;
    const now = performance.now();
    const bytes = items.reduce((sum, item) => sum + item.bytes, 0);
    const batch: Batch<P> = { to: this.members.target(), items, bytes, sentAt: now, isGivenUp: false };
    this.underWay.add(batch);
    this.outstanding += items.length;
    this.outstandingBytes += bytes;
    for (const item of items) item.isUnderWay = true;
    // At least as long as anyone waits: a large answer may take its time, and the news of another leader ends it earlier.
    const left = items.reduce((last, item) => Math.max(last, item.deadline), now) - now;
    // Asks of one timeout share a timer, so there are few of them.
    const timeout = 2 ** Math.ceil(Math.log2(Math.max(1, left)));
    void this.members.ask(batch.to, request, timeout).then((outcome) => {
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

  private answered(batch: Batch<P>, reply: RaftReply): void {
    this.giveUp(batch);
    const answers = this.work.answersIn(reply);
    const isWhole = answers.length === batch.items.length;
    // Also of one that was given up: its items may stand elsewhere in another by now, so places are those in this batch.
    const again = batch.items.filter(
      (item, at) => !item.isSettled && !this.work.done(item, isWhole ? answers[at] : undefined),
    );
    if (again.length > 0) this.goAgain(again, false);
    this.schedule();
  }

  private failed(batch: Batch<P>, error: Error): void {
    this.giveUp(batch);
    for (const item of batch.items) if (!item.isSettled) item.fail(error);
    this.schedule();
  }

  /** Too much together, or one of them at fault: the leader is not. */
  private unsendable(batch: Batch<P>, error: Error): void {
    if (batch.isGivenUp) return;
    const [first] = batch.items;
    if (batch.items.length === 1) this.end(first as P, error);
    this.giveUp(batch);
    for (const item of batch.items) item.isAlone = true;
    this.goAgain(batch.items, true);
    this.schedule();
  }

  private missed(batch: Batch<P>, last: unknown, isUnsure: boolean, leader: NodeId | null): void {
    if (batch.isGivenUp) return;
    this.giveUp(batch);
    this.members.missed(batch.to, leader);
    // A disk that fails is why nobody leads, and says more than that.
    for (const item of batch.items) if (reasonIn(item.last) !== 'disk-failed') item.last = last;
    this.goAgain(batch.items, isUnsure);
    // One that leads is asked at once; else it takes a moment until there is one.
    if (this.members.leader !== null && this.members.leader !== batch.to) return this.schedule();
    if (this.members.leader === null) this.members.look();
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

  private giveUp(batch: Batch<P>): void {
    if (batch.isGivenUp) return;
    batch.isGivenUp = true;
    this.underWay.delete(batch);
    this.outstanding -= batch.items.length;
    this.outstandingBytes -= batch.bytes;
    for (const item of batch.items) item.isUnderWay = false;
  }

  private goAgain(items: readonly P[], isUnsure: boolean): void {
    const left = items.filter(({ isSettled }) => !isSettled);
    if (isUnsure) for (const item of left) item.isUnsure = true;
    this.waiting = [...left, ...this.waiting];
  }

  private wait(): void {
    this.pause ??= setTimeout(() => {
      this.pause = undefined;
      this.schedule();
    }, PAUSE_MILLISECONDS);
  }

  private *all(): Generator<P> {
    yield* this.waiting;
    for (const { items } of this.underWay) yield* items;
  }

  private sweep(): void {
    const now = performance.now();
    for (const item of this.all()) if (!item.isSettled && item.deadline <= now) this.end(item, undefined);
    // While nothing may be sent nobody else takes them away.
    this.waiting = this.waiting.filter(({ isSettled }) => !isSettled);
    for (const batch of [...this.underWay])
      if (now - batch.sentAt >= SILENCE_MILLISECONDS && !this.isWaitedFor(batch))
        this.missed(batch, SILENT, true, null);
    if (!this.isIdle) return;
    clearInterval(this.sweeper);
    this.sweeper = undefined;
  }

  /** Who leads is waited for, as long as anybody waits. Another would have said at once that it does not lead. */
  private isWaitedFor({ to, items }: Batch<P>): boolean {
    return to === this.members.leader && items.some(({ isSettled }) => !isSettled);
  }

  /** Fails it. Without an error: its time is over. */
  end(item: P, error: unknown): void {
    if (item.isSettled) return;
    if (this.work.hasEffects && (item.isUnsure || item.isUnderWay)) item.fail(outcomeUnknown(error, item.last));
    else
      item.fail(error ?? notInTime(this.members.whyNobodyLeads ?? item.last ?? (this.hasRoom ? undefined : NO_ROOM)));
  }
}
