/** One round of a primary: it executes commands on its own copies, and records which records the replicas must receive. */
import type { Failure, Value } from '@troupe/dht';
import { decodeValue, encodeValue } from '@troupe/dht/connection';
import { assert, assertDefined } from '@troupe/protocol';
import {
  type Answer,
  type Batch,
  type CacheStats,
  isWrite,
  MESSAGE_BYTES,
  type Query,
  type Write,
} from '../messages.ts';
import { matcherOf, type Pattern } from '../pattern.ts';
import { ARBITER } from '../quorum.ts';
import { type CacheSettings, retryLimit } from '../settings.ts';
import { addName, type Names, type Placement, type View } from '../view.ts';
import {
  entryName,
  isEntryName,
  keyOf,
  type Partition,
  requestName,
  type Stored,
  sessionName,
  sizeOf,
} from './partition.ts';

/** How long the result of a call with a `requestId` is kept. @units milliseconds */
const REQUEST_TTL = 60_000;
/** The most receipts in one partition. Beyond it, calls with a `requestId` are rejected. */
const RECEIPTS_MAX = 16_384;
/** The bytes that a change costs besides its name and value. */
const CHANGE_BYTES = 64;

/** What a round needs of its member. */
export interface Share {
  readonly settings: CacheSettings;
  readonly view: View;
  /** The partitions for which the member is primary, by index. */
  readonly partitions: ReadonlyMap<number, Partition>;
  readonly counts: CacheStats;
}

export class Round {
  readonly changed: Names;
  readonly #share: Share;
  readonly #now: number;
  /** The entries and bytes that the member's share of the bounds still allows. Negative if it is exceeded. */
  #freeEntries: number;
  #freeBytes: number;
  readonly #bytesMax: number;
  #writtenBytes = 0;
  #removedBytes = 0;
  #readBytes = 0;

  /** @param changed the records to replicate even if the round does not change them */
  constructor(share: Share, now: number, changed: Names) {
    const { settings, view, partitions } = share;
    this.#share = share;
    this.#now = now;
    this.changed = changed;
    const shares = view.members.size - Number(view.members.has(ARBITER));
    this.#freeEntries = Math.max(1, Math.floor(settings.maxEntries / shares));
    this.#freeBytes = this.#bytesMax = Math.floor(settings.maxBytes / shares);
    for (const { entries, bytes } of partitions.values()) {
      this.#freeEntries -= entries;
      this.#freeBytes -= bytes;
    }
  }

  /** Makes the round evict as much as it adds. */
  preventGrowth(): void {
    this.#freeEntries = Math.min(this.#freeEntries, 0);
    this.#freeBytes = Math.min(this.#freeBytes, 0);
  }

  /** Whether the round should take no further request. */
  get isFull(): boolean {
    return Math.max(this.#writtenBytes, this.#removedBytes, this.#readBytes) >= MESSAGE_BYTES.value;
  }

  /** Executes a batch. If it is repeated, its writes get their earlier answers from the client's session. */
  execute(client: string, { partition: index, number, commands }: Batch): Answer[] {
    const partition = this.#share.partitions.get(index) as Partition;
    if (!commands.some(isWrite)) return commands.map((query) => this.#query(partition, query as Query));
    const name = sessionName(client);
    const [last, earlier] = receiptOf<[number, Answer[]]>(partition, name) ?? [0, []];
    // The client has given up on an older batch, and does not read its answers.
    if (number < last) return [];
    const results: Answer[] = [];
    const answers = commands.map((command) => {
      if (!isWrite(command)) return this.#query(partition, command);
      const answer = number === last ? (earlier[results.length] as Answer) : this.#writeOnce(partition, command);
      results.push(answer);
      return answer;
    });
    this.#put(partition, name, JSON.stringify([number, results]), this.#now + 3 * retryLimit(this.#share.settings));
    return answers;
  }

  /** Evicts the least recently used entries beyond the member's share. The next round may have to continue. */
  evict(): void {
    while (this.#freeEntries < 0 || this.#freeBytes < 0) {
      if (this.#removedBytes >= MESSAGE_BYTES.value) return;
      let victim: Partition | undefined;
      for (const partition of this.#share.partitions.values())
        if ((partition.oldest?.usedAt ?? Infinity) < (victim?.oldest?.usedAt ?? Infinity)) victim = partition;
      const { name, expiresAt } = assertDefined(victim?.oldest, 'an entry to evict');
      this.#share.counts[expiresAt <= this.#now ? 'expirations' : 'evictions']++;
      this.#put(victim as Partition, name, null, 0);
    }
  }

  /** Removes the expired records of a partition. Returns false if the next round must continue. */
  expire(partition: Partition): boolean {
    partition.leases.sweep(this.#now);
    for (const name of partition.expired(this.#now)) {
      if (this.#removedBytes >= MESSAGE_BYTES.value) return false;
      if (isEntryName(name)) this.#share.counts.expirations++;
      this.#put(partition, name, null, 0);
    }
    return true;
  }

  #query(partition: Partition, query: Query): Answer {
    const { counts, settings } = this.#share;
    const entry = this.#entry(partition, query.key);
    if (query.kind === 'has') return entry !== undefined;
    if (entry !== undefined) {
      if (this.#readBytes >= MESSAGE_BYTES.value) return { kind: 'postponed' };
      this.#readBytes += entry.value.length;
      partition.markUsed(entry);
      if (query.kind === 'get') counts.hits++;
      return { kind: 'found', value: entry.value, ttl: entry.expiresAt - this.#now };
    }
    if (query.kind !== 'lease') {
      counts.misses++;
      return null;
    }
    const lease = partition.leases.acquire(query.key, query.loader, this.#now, settings.loadTimeout);
    if (lease === undefined) return { kind: 'busy' };
    counts.loads++;
    return { kind: 'granted', lease };
  }

  #writeOnce(partition: Partition, write: Write): Answer {
    const { settings, view } = this.#share;
    const { holders, learners } = view.placements[partition.index] as Placement;
    const copies = holders.length + learners.length;
    if (copies < settings.w)
      return unavailable(`Only ${copies} replicas of the key are running, and w is ${settings.w}. Retry later.`);
    if (!('requestId' in write) || write.requestId === undefined) return this.#write(partition, write);
    const name = requestName(write.key, write.requestId);
    const earlier = receiptOf<[kind: string, Answer]>(partition, name);
    if (earlier?.[0] === write.kind) return earlier[1];
    if (earlier !== undefined) return invalid(`The requestId '${write.requestId}' was used for another operation.`);
    if (partition.records.size - partition.entries >= RECEIPTS_MAX)
      return unavailable('The cache remembers too many request ids. Retry later.');
    const answer = this.#write(partition, write);
    if (typeof answer !== 'object')
      this.#put(partition, name, JSON.stringify([write.kind, answer]), this.#now + REQUEST_TTL);
    return answer;
  }

  #write(partition: Partition, write: Write): Answer {
    if (write.kind === 'invalidate') return this.#invalidate(partition, write.pattern);
    const { key } = write;
    const entry = this.#entry(partition, key);
    if (write.kind === 'delete') {
      partition.leases.revoke(key);
      if (entry !== undefined) this.#put(partition, entry.name, null, 0);
      return null;
    }
    const expiresAt = this.#now + write.ttl;
    switch (write.kind) {
      case 'set':
        this.#store(partition, key, write.value, expiresAt);
        return null;
      case 'add':
        if (entry === undefined) this.#store(partition, key, write.value, expiresAt);
        return entry === undefined;
      case 'touch':
        if (entry !== undefined) this.#store(partition, key, entry.value, expiresAt);
        return entry !== undefined;
      case 'increment': {
        const before = entry === undefined ? 0 : decodeValue(entry.value);
        if (typeof before !== 'number') return invalid(`Cannot increment '${key}': its value is not a number.`);
        const sum = before + write.by;
        if (!(Math.abs(sum) <= Number.MAX_SAFE_INTEGER))
          return invalid(`Cannot increment '${key}': ${sum} is outside the range of safe integers.`);
        this.#store(partition, key, encodeValue(sum), entry?.expiresAt ?? expiresAt);
        return sum;
      }
      case 'loaded': {
        const isCurrent = partition.leases.release(key, write.lease, write.loader, this.#now);
        if (isCurrent && write.value !== null) this.#store(partition, key, write.value, expiresAt);
        return isCurrent;
      }
    }
  }

  #invalidate(partition: Partition, pattern: Pattern): Answer {
    const matches = matcherOf(pattern);
    partition.leases.revokeAll(matches);
    let count = 0;
    for (const name of partition.records.keys()) {
      if (this.#removedBytes >= MESSAGE_BYTES.value) return { kind: 'removed', count, isComplete: false };
      if (!isEntryName(name) || !matches(keyOf(name)) || this.#entry(partition, keyOf(name)) === undefined) continue;
      this.#put(partition, name, null, 0);
      count++;
    }
    return { kind: 'removed', count, isComplete: true };
  }

  /** Returns an entry unless it has expired. An expired entry is removed everywhere, because the replicas' clocks differ. */
  #entry(partition: Partition, key: string): Stored | undefined {
    const entry = partition.records.get(entryName(key));
    if (entry === undefined || entry.expiresAt > this.#now) return entry;
    this.#share.counts.expirations++;
    this.#put(partition, entry.name, null, 0);
    return undefined;
  }

  #store(partition: Partition, key: string, value: Value, expiresAt: number): void {
    const name = entryName(key);
    const fits = sizeOf(name, value) <= this.#bytesMax;
    if (!fits) this.#share.counts.evictions++;
    partition.leases.revoke(key);
    this.#put(partition, name, fits ? value : null, expiresAt);
    this.evict();
  }

  #put(partition: Partition, name: string, value: Value | null, expiresAt: number): void {
    assert(this.#share.partitions.get(partition.index) === partition, 'a round to change only its own partitions');
    const { entries, bytes } = partition;
    partition.put(name, value, expiresAt);
    this.#freeEntries -= partition.entries - entries;
    this.#freeBytes -= partition.bytes - bytes;
    if (value === null) this.#removedBytes += CHANGE_BYTES + name.length;
    else this.#writtenBytes += CHANGE_BYTES + name.length + value.length;
    addName(this.changed, partition.index, name);
  }
}

function receiptOf<T>(partition: Partition, name: string): T | undefined {
  const receipt = partition.records.get(name);
  return receipt && (JSON.parse(receipt.value as string) as T);
}

const invalid = (message: string): Failure => ({ kind: 'failed', code: 'TROUPE_DHT_INVALID', message });
const unavailable = (message: string): Failure => ({ kind: 'failed', code: 'TROUPE_DHT_UNAVAILABLE', message });
