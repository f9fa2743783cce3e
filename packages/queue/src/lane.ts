/** The moves of messages within one lane, during one handler of the queue's entity. */

import type { EntityContext } from '@troupe/entity';
import { assert } from '@troupe/protocol';
import { afterCrash, FIRST_PROGRESS, isSuspect, JITTER_STEPS, retryDelay } from '@troupe/protocol/internal';
import { QUEUE_ERRORS } from './errors.ts';
import {
  type Chain,
  type DeadEntry,
  type Entry,
  type Index,
  KEYS,
  type LaneSettings,
  type LaneState,
  newLane,
  queueTime,
  type State,
  type StoredError,
} from './format.ts';
import { RULES } from './rules.ts';

const CRASHED: StoredError = {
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
  private readonly ctx: EntityContext;

  constructor(settings: LaneSettings, queue: State, name: string, ctx: EntityContext) {
    this.name = name;
    this.settings = settings;
    this.state = queue.lanes.get(name) ?? newLane();
    this.now = queueTime(queue, ctx.now());
    this.ctx = ctx;
    queue.lanes.set(name, this.state);
  }

  /** Adds a message. `chain` is the stored chain of its ordering key. Returns the new chain. */
  add(entry: Entry, chain: Chain | undefined): Chain | undefined {
    const { items } = this.ctx;
    this.state.depth++;
    assert(chain === undefined || chain[0] <= chain[1], 'the head of an ordering key not to pass its tail');
    if (entry.key === undefined || chain === undefined) this.schedule(entry);
    else items.put(KEYS.blocked(this.name, entry.key, chain[1]), entry);
    if (entry.key === undefined) return undefined;
    const next: Chain = chain === undefined ? [0, 0] : [chain[0], chain[1] + 1];
    items.put(KEYS.chain(this.name, entry.key), next);
    return next;
  }

  /** Removes a delivered message that has no ordering key and no separate payload, without reading it. */
  completePlain(position: number): void {
    this.ctx.items.delete(KEYS.ready(this.name, position));
    this.state.depth--;
    this.state.completed++;
  }

  async complete(position: number): Promise<void> {
    const entry = await this.remove(position);
    if (entry === undefined) return;
    this.state.depth--;
    this.state.completed++;
    await Promise.all([this.unblock(entry), this.dropPayload(entry)]);
  }

  /** Counts a failed attempt. */
  async fail(position: number, error: StoredError, isFinal: boolean): Promise<void> {
    const stored = await this.remove(position);
    if (stored === undefined) return;
    const entry = { ...stored, attempts: stored.attempts + 1, crashes: 0 };
    const isDead = isFinal || entry.attempts >= this.settings.retry.attempts;
    if (isDead) this.bury(entry, error);
    else this.retry(entry, entry.attempts);
    if (isDead) this.state.depth--;
    if (RULES.unblocksKey(isDead)) await this.unblock(entry);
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
    this.schedule({ ...entry, attempts: RULES.attemptsAfterRelease(entry.attempts) });
  }

  /** Stores a dead letter. */
  bury(entry: Entry, error: StoredError): void {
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
    if (!isRequeued) await this.dropPayload(entry);
    else {
      const chain = entry.key === undefined ? undefined : await items.get<Chain>(KEYS.chain(this.name, entry.key));
      this.add({ ...entry, attempts: 0, crashes: 0, dueAt: 0 }, chain);
    }
    return true;
  }

  /** Makes up to `limit` delayed messages ready, if they are due. */
  async promote(limit: number): Promise<void> {
    for (const entry of await this.takeDue('delayed', limit)) this.schedule(entry);
  }

  /** Returns up to `count` ready messages, with consecutive positions from the head. */
  async peek(count: number): Promise<Entry[]> {
    const { name, state } = this;
    const end = Math.min(state.head + count, state.tail);
    if (end <= state.head) return [];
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
    this.ctx.items.put(KEYS.ready(this.name, --this.state.lastSuspect), entry);
    return [this.state.lastSuspect, entry];
  }

  private async takeDue(index: Index, limit: number): Promise<Entry[]> {
    const { name, state, now } = this;
    const { items } = this.ctx;
    if (state.dueAt[index] > now) return [];
    const prefix = `${name}/${index}/`;
    const due = await items.range<Entry>({ prefix, before: KEYS.timed(name, index, now + 1), limit });
    const [next] = await items.range<Entry>({ prefix, after: due.at(-1)?.[0], limit: 1 });
    for (const [key] of due) items.delete(key);
    state.dueAt[index] = next?.[1].dueAt ?? Infinity;
    state.delayed -= due.length;
    return due.map(([, entry]) => entry);
  }

  private retry(entry: Entry, failures: number): void {
    const delay = retryDelay(this.settings.retry, failures, Math.floor(this.ctx.random() * JITTER_STEPS));
    this.state.retried++;
    this.schedule({ ...entry, dueAt: this.now + delay });
  }

  private schedule(entry: Entry): void {
    const { name, state } = this;
    const { crashes, dueAt, id } = entry;
    const index = crashes > 0 && isSuspect({ ...FIRST_PROGRESS, crashes }) ? 'suspect' : 'delayed';
    if (index === 'delayed' && dueAt <= this.now) return this.ctx.items.put(KEYS.ready(name, state.tail++), entry);
    this.ctx.items.put(KEYS.timed(name, index, dueAt, id), entry);
    state.dueAt[index] = Math.min(state.dueAt[index], dueAt);
    state.delayed++;
  }

  private async remove(position: number): Promise<Entry | undefined> {
    assert(
      position >= this.state.lastSuspect && position < this.state.head,
      'a settled message to have been delivered',
    );
    const key = KEYS.ready(this.name, position);
    const entry = await this.ctx.items.get<Entry>(key);
    if (entry === undefined) this.skipMissing(position);
    this.ctx.items.delete(key);
    return entry;
  }

  /** A database can lose commits, as in a failover to an asynchronous replica. That must not stop the other messages. */
  private skipMissing(position: number): void {
    this.state.depth--;
    this.ctx.log.error({ subscription: this.name, position }, 'the store has lost a message; check its durability');
  }

  /** Schedules the next message with the same ordering key. */
  private async unblock({ key }: Entry): Promise<void> {
    const { items } = this.ctx;
    if (key === undefined) return;
    const [head, tail] = (await items.get<Chain>(KEYS.chain(this.name, key))) ?? [0, 0];
    if (head === tail) return items.delete(KEYS.chain(this.name, key));
    const next = KEYS.blocked(this.name, key, head);
    this.schedule((await items.get<Entry>(next)) as Entry);
    items.delete(next);
    items.put(KEYS.chain(this.name, key), [head + 1, tail] satisfies Chain);
  }

  private async dropPayload({ id, payload }: Entry): Promise<void> {
    const { items } = this.ctx;
    if (payload !== undefined) return;
    const count = (await items.get<number>(KEYS.references(id))) as number;
    if (count > 1) return items.put(KEYS.references(id), count - 1);
    items.delete(KEYS.references(id));
    items.delete(KEYS.payload(id));
  }
}

export const nameOfLane = (queue: string, lane: string): string => (lane === '' ? queue : `${queue}/${lane}`);

/** The most bytes of payloads in one reply, unless the first is larger. */
const REPLY_BYTES = 2 ** 19;

/** Returns the entries that fit in a reply, from the first, with their payloads. */
export async function withPayloads<E extends Entry>(entries: readonly E[], ctx: EntityContext): Promise<E[]> {
  let bytes = 0;
  const fitting = entries.filter(({ size }, index) => (bytes += size) <= REPLY_BYTES || index === 0);
  if (fitting.every(({ payload }) => payload !== undefined)) return fitting;
  const load = async (entry: E): Promise<E> => ({
    ...entry,
    payload: entry.payload ?? (await ctx.items.get<Uint8Array>(KEYS.payload(entry.id))),
  });
  return await Promise.all(fitting.map(load));
}
