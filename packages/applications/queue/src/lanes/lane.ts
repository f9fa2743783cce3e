/** The moves of messages within one lane, during one handler of the queue's entity. */

import type { EntityContext } from '@troupe/entity';
import type { ToldPages } from '@troupe/entity/internal';
import { assert } from '@troupe/protocol';
import {
  afterCrash,
  FIRST_PROGRESS,
  isSuspect,
  JITTER_STEPS,
  pauseAfter,
  retryDelay,
  threshold,
} from '@troupe/protocol/internal';
import {
  type Chain,
  type DeadEntry,
  type Entry,
  type ErrorRecord,
  type Index,
  KEYS,
  type LaneSettings,
  type LaneState,
  newLane,
  queueTime,
  RANK_END,
  RANK_ZERO,
  RANKED_POSITIONS,
  type State,
} from '../data/format.ts';
import { LaneItems } from '../data/lane-items.ts';
import { dropPayload } from '../data/payloads.ts';
import { QUEUE_ERRORS } from '../errors.ts';

/** A failed attempt, as its consumer reports it. */
export interface Failure {
  readonly error: ErrorRecord;
  readonly isFinal: boolean;
  /** Replaces the backoff. */
  readonly delay?: number | undefined;
  /** Whether it uses no attempt. */
  readonly isDeferral?: boolean;
  readonly tellLog?: Uint8Array;
}

/** The most entries that one read of the ready log returns while it has tombstones, which bounds the writes. */
const TOMBSTONES_MAX = threshold('queue.lane.tombstonesMax', 64, [1, 2, 5]);

/** Troupe's own failures have their own backoff, because that of a definition can be 0 or hours. */
const deferralDelay = (deferrals: number): number => pauseAfter({ min: 500, max: 30_000 }, deferrals);

const CRASHED: ErrorRecord = {
  name: 'TroupeError',
  message: QUEUE_ERRORS.TROUPE_QUEUE_CONSUMER_CRASHED,
  code: 'TROUPE_QUEUE_CONSUMER_CRASHED',
};

/** Whether one more crash makes a suspect a dead letter. */
export const isLastTrial = ({ crashes }: Entry): boolean =>
  afterCrash({ ...FIRST_PROGRESS, crashes, isAlone: true }) === null;

/** Calls for different positions may run concurrently, because no two of them have the same ordering key. */
export class Lane {
  readonly name: string;
  readonly settings: LaneSettings;
  readonly state: LaneState;
  /** The queue time. */
  readonly now: number;
  /** The difference between the queue time and the wall clock. */
  readonly offset: number;
  readonly items: LaneItems;
  readonly ctx: EntityContext;

  constructor(settings: LaneSettings, queue: State, name: string, ctx: EntityContext) {
    this.name = name;
    this.settings = settings;
    this.state = queue.lanes.get(name) ?? newLane();
    this.now = queueTime(queue, ctx.now());
    this.offset = queue.offset;
    this.items = new LaneItems(this.state, ctx);
    this.ctx = ctx;
    queue.lanes.set(name, this.state);
  }

  wasDelivered(position: number): boolean {
    return position > RANKED_POSITIONS || (position >= this.state.lastSuspect && position < this.state.head);
  }

  /** Adds a message. `chain` is the stored chain of its ordering key. Returns the new chain. */
  add(entry: Entry, chain: Chain | undefined): Chain | undefined {
    this.state.depth++;
    assert(chain === undefined || chain[0] <= chain[1], 'the head of an ordering key not to pass its tail');
    if (entry.key === undefined || chain === undefined) this.schedule(entry);
    else this.items.put(this.locate(entry, KEYS.blocked(this.name, entry.key, chain[1])), entry);
    if (entry.key === undefined) return undefined;
    const next: Chain = chain === undefined ? [0, 0] : [chain[0], chain[1] + 1];
    this.items.put(KEYS.chain(this.name, entry.key), next);
    return next;
  }

  /** Removes a delivered message that has no ordering key and no items of its own, without reading it. */
  completePlain(position: number): void {
    this.items.delete(KEYS.ready(this.name, position));
    this.state.aborting.delete(position);
    this.state.depth--;
    this.state.completed++;
  }

  async complete(position: number): Promise<void> {
    this.state.aborting.delete(position);
    const entry = await this.remove(position);
    if (entry === undefined) return;
    this.state.completed++;
    await this.finish(entry);
  }

  /** Frees the ordering key and the payload of a message that has been deleted. */
  async finish(entry: Entry): Promise<void> {
    this.state.depth--;
    await Promise.all([this.unblock(entry), this.dropItems(entry)]);
  }

  /** Stores the entities that the handler of an active message is about to tell. Returns false if it is no longer active. */
  async recordTold(position: number, id: number, { from, pages }: ToldPages): Promise<boolean> {
    const key = KEYS.ready(this.name, position);
    const entry = await this.items.get<Entry>(key);
    if (entry?.id !== id) return false;
    const toldPages = from + pages.length;
    for (const [offset, page] of pages.entries()) this.ctx.items.put(KEYS.told(this.name, id, from + offset), page);
    this.dropTold(entry, toldPages);
    if (toldPages !== entry.toldPages) this.items.put(key, { ...entry, toldPages });
    return true;
  }

  private dropTold({ id, toldPages = 0 }: Entry, from = 0): void {
    for (let page = from; page < toldPages; page++) this.ctx.items.delete(KEYS.told(this.name, id, page));
  }

  private dropItems(entry: Entry): Promise<void> {
    this.dropTold(entry);
    return dropPayload(entry, this.ctx);
  }

  async fail(position: number, { error, isFinal, delay, isDeferral, tellLog }: Failure): Promise<void> {
    const removed = await this.remove(position);
    if (removed === undefined) return;
    const stored = tellLog === undefined ? removed : { ...removed, tellLog };
    const deferrals = (stored.deferrals ?? 0) + 1;
    if (isDeferral)
      return this.retry({ ...stored, deferrals, crashes: 0 }, deferrals, delay ?? deferralDelay(deferrals));
    const entry = { ...stored, attempts: stored.attempts + 1, crashes: 0 };
    const isDead = isFinal || entry.attempts >= this.settings.retry.attempts;
    if (!isDead) return this.retry(entry, entry.attempts, delay);
    this.bury(entry, error);
    this.state.depth--;
    await this.unblock(entry);
  }

  /** Takes back a message whose consumer has disappeared. Only a suspect that ran without other suspects can be blamed. */
  async recover(position: number): Promise<void> {
    const entry = await this.remove(position);
    if (entry === undefined) return;
    const crashes = entry.crashes + 1;
    if (position >= 0 || !isLastTrial(entry)) return this.retry({ ...entry, crashes }, crashes);
    this.state.depth--;
    this.bury(entry, CRASHED);
    await this.unblock(entry);
  }

  /** Takes back a message that its consumer has returned, or has never received. */
  async release(position: number): Promise<void> {
    const entry = await this.remove(position);
    if (entry === undefined) return;
    this.schedule(entry);
  }

  /** Stores a dead letter. */
  bury(entry: Entry, error: ErrorRecord): void {
    this.ctx.items.put(KEYS.dead(this.name, entry.id), {
      ...entry,
      error,
      failedAt: this.ctx.now(),
    } satisfies DeadEntry);
    this.state.dead++;
  }

  /** Removes a dead letter, and adds it as a new message if `isRequeued`. Returns whether it existed. */
  async resolve(id: number, isRequeued: boolean): Promise<boolean> {
    const { items } = this.ctx;
    const dead = await items.get<DeadEntry>(KEYS.dead(this.name, id));
    if (dead === undefined) return false;
    const { error: _error, failedAt: _failedAt, ...entry } = dead;
    items.delete(KEYS.dead(this.name, id));
    this.state.dead--;
    if (!isRequeued) await this.dropItems(entry);
    else {
      const chain = entry.key === undefined ? undefined : await this.items.get<Chain>(KEYS.chain(this.name, entry.key));
      this.add({ ...entry, attempts: 0, crashes: 0, deferrals: 0, dueAt: this.now }, chain);
    }
    return true;
  }

  /** Makes up to `limit` delayed messages ready, if they are due. */
  async promote(limit: number): Promise<void> {
    for (const entry of await this.takeDue('delayed', limit)) this.schedule(entry);
  }

  /** Returns up to `count` messages from the head of the ready log, and the tombstones before each of them. */
  async peek(count: number): Promise<Entry[]> {
    if (count <= 0) return [];
    const { ready } = this.state.tombstones;
    const entries = await this.readLog(ready > 0 ? Math.min(count + ready, TOMBSTONES_MAX.value) : count);
    let live = 0;
    return entries.filter(({ isCancelled }) => (isCancelled ? live : live++) < count);
  }

  /** Makes the message at the head active, and returns its position. */
  takeHead(entry: Entry): number {
    if (entry.key !== undefined || entry.payload === undefined)
      this.items.keep(KEYS.ready(this.name, this.state.head), entry);
    this.dropLocator(entry);
    return this.state.head++;
  }

  /** Deletes the tombstone at the head. */
  dropTombstone(entry: Entry): Promise<void> {
    this.items.delete(KEYS.ready(this.name, this.state.head++));
    this.state.tombstones.ready--;
    return this.finish(entry);
  }

  /** Stores an active message at a position outside the ready log. */
  activate(position: number, entry: Entry): void {
    this.items.put(KEYS.ready(this.name, position), entry);
    this.dropLocator(entry);
  }

  dropLocator({ id }: Entry): void {
    if (this.state.locators !== undefined) this.ctx.items.delete(KEYS.locator(this.name, id));
  }

  /** Records the key of a waiting message, and returns it. */
  private locate({ id }: Entry, key: string): string {
    if (this.state.locators !== undefined) this.ctx.items.put(KEYS.locator(this.name, id), key);
    return key;
  }

  private async readLog(count: number): Promise<Entry[]> {
    const { name, state } = this;
    const end = Math.min(state.head + count, state.tail);
    const cached: Entry[] = [];
    for (let position = state.head; position < end; position++) {
      const entry = this.items.cached<Entry>(KEYS.ready(name, position));
      if (entry === undefined) break;
      cached.push(entry);
    }
    if (cached.length === end - state.head) return cached;
    let items = await this.ctx.items.range<Entry>({
      from: KEYS.ready(name, state.head),
      before: KEYS.ready(name, end),
    });
    if (items.length < end - state.head) {
      while (state.head < end && items[0]?.[0] !== KEYS.ready(name, state.head)) this.skipMissing(state.head++);
      items = items.filter(([key], index) => key === KEYS.ready(name, state.head + index));
    }
    return items.map(([, entry]) => entry);
  }

  /** Gives the first suspect a position, if it is due. */
  async takeSuspect(): Promise<[position: number, entry: Entry] | undefined> {
    const [entry] = await this.takeDue('suspect', 1);
    if (entry === undefined) return undefined;
    this.activate(--this.state.lastSuspect, entry);
    return [this.state.lastSuspect, entry];
  }

  private async takeDue(index: Index, limit: number): Promise<Entry[]> {
    const { name, state, now } = this;
    const { items } = this.ctx;
    if (state.dueAt[index] > now) return [];
    const prefix = `${name}/${index}/`;
    const from = KEYS.timed(name, index, index === 'delayed' ? RANK_END : 0);
    const due = await items.range<Entry>({ from, before: KEYS.timed(name, index, now + 1), limit });
    for (const [key] of due) items.delete(key);
    if (index === 'suspect' || state.ranked.early + state.ranked.late === 0) {
      const [next] = await items.range<Entry>({ prefix, after: due.at(-1)?.[0], limit: 1 });
      state.dueAt[index] = next?.[1].dueAt ?? Infinity;
    }
    state.delayed -= due.length;
    return due.map(([, entry]) => entry);
  }

  private retry(entry: Entry, failures: number, delay?: number): void {
    const backoff = retryDelay(this.settings.retry, failures, Math.floor(this.ctx.random() * JITTER_STEPS));
    this.state.retried++;
    this.schedule({ ...entry, dueAt: this.now + (delay ?? backoff) });
  }

  private schedule(entry: Entry): void {
    const { name, state } = this;
    const { crashes, dueAt, priority = 0 } = entry;
    if (crashes > 0 && isSuspect({ ...FIRST_PROGRESS, crashes })) return this.index('suspect', entry);
    if (dueAt > this.now) return this.index('delayed', entry);
    if (priority === 0) return this.items.put(this.locate(entry, KEYS.ready(name, state.tail++)), entry);
    state.ranked[priority < 0 ? 'early' : 'late']++;
    this.index('delayed', { ...entry, dueAt: RANK_ZERO + priority, wasDueAt: dueAt });
  }

  private index(index: Index, entry: Entry): void {
    const { name, state } = this;
    this.ctx.items.put(this.locate(entry, KEYS.timed(name, index, entry.dueAt, entry.id)), entry);
    state.dueAt[index] = Math.min(state.dueAt[index], entry.dueAt);
    state.delayed++;
  }

  /** Deletes an active message. Returns undefined if nothing more is to be done with it. */
  private async remove(position: number): Promise<Entry | undefined> {
    assert(this.wasDelivered(position), 'a settled message to have been delivered');
    const key = KEYS.ready(this.name, position);
    const entry = await this.items.get<Entry>(key);
    this.items.delete(key);
    const isCancelled = this.state.aborting.delete(position);
    if (entry === undefined) return void this.skipMissing(position);
    return isCancelled ? void (await this.finish(entry)) : entry;
  }

  /** A database can lose commits, as in a failover to an asynchronous replica. That must not stop the other messages. */
  private skipMissing(position: number): void {
    this.state.depth--;
    this.ctx.log.error({ subscription: this.name, position }, 'the store has lost a message; check its durability');
  }

  /** Schedules the next message with the same ordering key. */
  private async unblock({ key }: Entry): Promise<void> {
    const { name, items, state } = this;
    if (key === undefined) return;
    const [first, tail] = (await items.get<Chain>(KEYS.chain(name, key))) ?? [0, 0];
    for (let head = first; head < tail; head++) {
      const next = await items.get<Entry>(KEYS.blocked(name, key, head));
      if (next === undefined) {
        this.skipMissing(head);
        continue;
      }
      items.delete(KEYS.blocked(name, key, head));
      items.put(KEYS.chain(name, key), [head + 1, tail] satisfies Chain);
      if (!next.isCancelled) return this.schedule(next);
      state.tombstones.blocked--;
      state.tombstones.ready++;
      return items.put(KEYS.ready(name, state.tail++), next);
    }
    items.delete(KEYS.chain(name, key));
  }
}

export const nameOfLane = (queue: string, lane: string): string => (lane === '' ? queue : `${queue}/${lane}`);
