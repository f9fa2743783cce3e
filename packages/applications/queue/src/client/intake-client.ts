/** Appends to the intake of one queue on PostgreSQL, and reads the queue's counts. Neither needs the queue's owner. */

import type { BareKernel } from '@troupe/actors/host';
import { decodeOn, encodeValue, kernelOf } from '@troupe/entity/extension';
import {
  callStaging,
  decodeRecord,
  hasIntake,
  type IntakeBatch,
  noteKey,
  noteOf,
  prepareIntakes,
  whileHosted,
} from '@troupe/entity/internal';
import { assert } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type Lifetime, limitedCall, type RequestOptions } from '@troupe/service-kit';
import {
  FORMAT_VERSION,
  KEYS,
  newLane,
  newState,
  queueTime,
  type RememberedId,
  type Settings,
  type State,
} from '../data/format.ts';
import { capacityOf, type IntakeValue, ITEM_MESSAGES_MAX, parseNote } from '../data/intake.ts';
import { type AddResult, idsOf, type NewMessage, repeatOf } from '../data/new-message.ts';
import type { Admitted } from '../entity/admission.ts';
import { type QueueRef, type QueueStats, statsOf } from '../entity/queue-entity.ts';
import { unconfirmed } from '../errors.ts';

/** The age at which a producer reads the queue's depth again, in milliseconds. */
const REFRESH_AFTER = threshold('queue.intake-client.refreshAfter', 1_000, [1, 20]);
/** A producer reads the depth before each batch unless the queue is at most half full, and has this much capacity. */
const AMPLE_CAPACITY = 1_024;
/** The owner also polls, so a notification may be lost. */
const NOTIFY_TIMEOUT = 1_000;
/** While messages keep coming, the owner admits those of this many milliseconds with one read and one save. */
const NOTIFY_PAUSE = threshold('queue.intake-client.notifyPause', 10, [1]);

/** The saved state of a queue, and the end of its intake. */
interface Known {
  readonly state: State;
  readonly staged: number;
  readonly isMissing: boolean;
  position: number;
  readAt: number;
}

/** The results for the deduplication ids that were found, and the values of the items that have expired. */
interface Found {
  readonly results: Map<NewMessage, AddResult>;
  readonly ignored: Uint8Array[];
  /** The id of the earlier message, for each message whose deduplication id has expired. */
  readonly expiredIds: Map<NewMessage, number>;
}

/** Creates the stored form of queues on PostgreSQL. */
export async function prepareQueues(kernel: BareKernel, types: readonly string[]): Promise<void> {
  if (hasIntake(kernel)) await prepareIntakes(kernel, types, FORMAT_VERSION, newState());
}

export class IntakeClient {
  readonly ref: QueueRef;
  /** Set once this thread has seen the definition. Reading the counts without a host needs it. */
  settings: Settings | undefined = undefined;
  private readonly lifetime: Lifetime;
  readonly kernel: BareKernel;
  private readonly name: string;
  readonly type: string;
  private known: Known | undefined = undefined;
  /** The last position that this client has appended, and the last that the owner is known to have taken. */
  private appended = 0;
  private taken = 0;
  private isNotifying = false;

  constructor(lifetime: Lifetime, name: string, ref: QueueRef) {
    this.lifetime = lifetime;
    this.kernel = kernelOf(lifetime.host.owner);
    this.name = name;
    this.type = `queue:${name}`;
    this.ref = ref;
  }

  get isAvailable(): boolean {
    return hasIntake(this.kernel);
  }

  /** Whether a message of this client may still be in the intake. */
  get isAhead(): boolean {
    return this.appended > this.taken;
  }

  /** See `whileHosted`. */
  whileHosted<T>(call: (signal: AbortSignal) => Promise<T>): Promise<{ readonly value: T } | undefined> {
    return whileHosted(this.lifetime.host.owner, 'queue', this.type, call);
  }

  /** Waits until the queue has admitted all messages that have been committed. The limits apply to each page. */
  async catchUp(limits: RequestOptions): Promise<void> {
    if (!this.isAvailable) return;
    const { appended } = this;
    const { host } = this.lifetime;
    const collect = (): Promise<number> => callStaging(this.kernel, 'queue', 'collect', this.type);
    const upTo = await limitedCall(host, `reading the new messages of '${this.name}'`, limits, collect);
    for (let hasMore = upTo > 0; hasMore;) {
      const progress = await this.ref.ask.intake(upTo, limits);
      hasMore = progress.hasMore && progress.position < upTo;
    }
    this.taken = Math.max(this.taken, appended);
  }

  /** Returns the counts of the queue's owner, or the saved ones while no host is running. */
  async stats(limits: RequestOptions, catchesUp = true): Promise<QueueStats[]> {
    const { settings, ref } = this;
    if (!this.isAvailable) return await ref.ask.stats(undefined, limits);
    const ask = async (own: RequestOptions): Promise<QueueStats[]> => {
      if (catchesUp) await this.catchUp(own);
      return await ref.ask.stats(undefined, own);
    };
    if (settings === undefined) return await ask(limits);
    const asked = await this.whileHosted((noHost) =>
      ask({ ...limits, signal: limits.signal ? AbortSignal.any([noHost, limits.signal]) : noHost }),
    ).catch(async (error: unknown) => {
      if (limits.signal?.aborted || (await callStaging(this.kernel, 'queue', 'hasHostFor', this.type))) throw error;
    });
    return (
      asked?.value ?? (await limitedCall(this.lifetime.host, 'queues.stats', limits, () => this.savedStats(settings)))
    );
  }

  /** The messages that no owner has admitted count as ready. */
  private async savedStats(settings: Settings): Promise<QueueStats[]> {
    const { state, position, staged } = await this.read();
    const waiting = position - (state.intake?.position ?? 0) + staged;
    return Array.from(settings.lanes.keys(), (lane) => {
      const stats = statsOf(settings, state, lane);
      return { ...stats, depth: stats.depth + waiting, ready: stats.ready + waiting };
    });
  }

  /**
   * Stores the first messages, as far as they fit.
   *
   * @returns undefined if the queue has no record yet, which its owner must create
   * @throws (rejects) TROUPE_QUEUE_OUTCOME_UNKNOWN, TROUPE_ENTITY_STORE_UNAVAILABLE
   */
  async append(settings: Settings, all: readonly NewMessage[]): Promise<Admitted | undefined> {
    const { kernel, type } = this;
    const messages = untilRepeatedId(all);
    const found: Found = { results: new Map(), ignored: [], expiredIds: new Map() };
    for (let known = await this.recent(settings); ;) {
      if (known.isMissing) {
        if (await callStaging(kernel, 'queue', 'hasHostFor', type)) return undefined;
        await prepareQueues(kernel, [type]);
      }
      const { lane, positionMax } = capacityOf(settings, known.state);
      const fresh = messages.filter((message) => !found.results.has(message));
      const fitting = fresh.slice(0, Math.max(0, positionMax - known.position));
      // A full queue still recognizes a duplicate.
      const batch = fitting.length > 0 || fresh[0]?.deduplicationId === undefined ? fitting : fresh.slice(0, 1);
      const result =
        batch.length === 0
          ? undefined
          : await callStaging(kernel, 'queue', 'append', type, batchOf(batch, positionMax, found));
      if (result?.outcome === 'unknown') throw unconfirmed(this.name, result.error);
      if (result?.outcome === 'found') this.onFound(settings, batch, new Map(result.items), known.state, found);
      else if (result?.outcome === 'full' && fitting.length > 0) known = await this.read();
      else {
        if (result?.outcome === 'stored') this.onStored(batch, result, known, found);
        return admittedOf(messages, found, lane);
      }
    }
  }

  private onStored(
    batch: readonly NewMessage[],
    last: { position: number; lastId: number },
    known: Known,
    found: Found,
  ): void {
    for (const [index, message] of batch.entries())
      found.results.set(message, { id: last.lastId - 2 * (batch.length - 1 - index), isDuplicate: false });
    known.position = this.appended = last.position;
    if (!this.isNotifying) void this.lifetime.host.detached(() => this.notify());
  }

  private onFound(
    settings: Settings,
    batch: readonly NewMessage[],
    items: Map<string, Uint8Array>,
    state: State,
    found: Found,
  ): void {
    const now = queueTime(state, Math.floor(this.lifetime.host.wall()));
    for (const message of batch)
      for (const key of keysOf(message)) {
        const item = items.get(key);
        if (item === undefined || found.results.has(message)) continue;
        // Release 0.4 also stored notes that are null.
        const value = decodeOn(this.kernel, 'queue', item) as RememberedId | string | null;
        const earlier =
          typeof value === 'string' ? parseNote(value, state.offset + settings.deduplicationWindow) : value;
        if (earlier !== null && (earlier[2] > now || message.step !== undefined))
          found.results.set(message, repeatOf(message, earlier));
        else {
          found.ignored.push(item);
          if (earlier !== null) found.expiredIds.set(message, earlier[0]);
        }
      }
  }

  /** The positions bound what all producers add together. Only entities and transactions can add more meanwhile. */
  private async recent(settings: Settings): Promise<Known> {
    const { known } = this;
    if (known === undefined || known.isMissing) return await this.read();
    const capacity = capacityOf(settings, known.state).positionMax - known.position;
    if (capacity < Math.max(AMPLE_CAPACITY, settings.maxDepth / 2)) return await this.read();
    const now = this.lifetime.host.now();
    if (now - known.readAt > REFRESH_AFTER.value) {
      known.readAt = now;
      this.read().catch(() => {});
    }
    return known;
  }

  private async read(): Promise<Known> {
    const { kernel, type } = this;
    const readAt = this.lifetime.host.now();
    const { record, position, staged } = await callStaging(kernel, 'queue', 'view', type);
    const bytes = record && decodeRecord(type, record).state;
    const state = bytes?.length ? (decodeOn(kernel, 'queue', bytes) as State) : newState();
    // The lanes of release 0.2 lack some fields.
    for (const [name, lane] of state.lanes) state.lanes.set(name, { ...newLane(), ...lane });
    return (this.known = { state, position, staged, readAt, isMissing: record === undefined });
  }

  /** Asks the owner to read the intake. One request is in flight, and covers the batches before it. */
  private async notify(): Promise<void> {
    const { kernel, lifetime } = this;
    this.isNotifying = true;
    try {
      while (this.isAhead && !lifetime.isClosed && (await callStaging(kernel, 'queue', 'hasHostFor', this.type))) {
        const upTo = this.appended;
        const { position, hasMore } = await this.ref.ask.intake(upTo, { timeout: NOTIFY_TIMEOUT });
        this.taken = hasMore ? position : upTo;
        if (this.isAhead && !hasMore) await lifetime.host.sleep(NOTIFY_PAUSE.value);
      }
    } catch (err) {
      lifetime.host.log.debug({ queue: this.name, err }, 'could not notify a queue of new messages');
    }
    this.isNotifying = false;
  }
}

/** Returns the keys of the items that show an earlier message with the same deduplication id. */
const keysOf = (message: NewMessage): string[] =>
  message.deduplicationId === undefined ? [] : [...idsOf(message).map(KEYS.id), noteKey(message.deduplicationId)];

function batchOf(batch: readonly NewMessage[], positionMax: number, { ignored, expiredIds }: Found): IntakeBatch {
  assert(batch.length > 0 && batch.length <= ITEM_MESSAGES_MAX, 'a batch to fill exactly one item of the intake');
  const messages = batch.map((each) => (expiredIds.has(each) ? { ...each, expiredId: expiredIds.get(each) } : each));
  return {
    value: encodeValue('item', { format: 1, messages } satisfies IntakeValue),
    notes: messages.map(noteOf),
    positionMax,
    absent: messages.flatMap(keysOf),
    ignored,
  };
}

/** @param lane The lane that is full if a message has no result. */
function admittedOf(messages: readonly NewMessage[], { results }: Found, lane: string): Admitted {
  const end = messages.findIndex((message) => !results.has(message));
  const first = (end < 0 ? messages : messages.slice(0, end)).map((each) => results.get(each) as AddResult);
  return { results: first, fullLane: end < 0 ? undefined : lane };
}

/** A message that repeats a deduplication id waits for the next batch, which finds the earlier one. */
function untilRepeatedId(messages: readonly NewMessage[]): readonly NewMessage[] {
  const ids = new Set<string>();
  const end = messages.findIndex(({ deduplicationId: id }) => id !== undefined && ids.size === ids.add(id).size);
  return end < 0 ? messages : messages.slice(0, end);
}
