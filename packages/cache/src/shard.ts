/**
 * A shard manages a share of a cache's keys. Clients read from the store directly, but every write passes through the
 * key's shard, which handles one batch at a time. The shard therefore knows which entries exist and can evict them.
 *
 * A load needs a lease from the shard, and any other write of the key revokes it. This allows one load for each key, and
 * keeps a slow load from overwriting a newer value (Nishtala et al., Scaling Memcache at Facebook, §3.2.1).
 */
import { type Context, defineActor } from '@troupe/actors';
import type { Failure, Value } from '@troupe/dht';
import { type Connection, connectionTo, scanMembers } from '@troupe/dht/connection';
import { HashRing } from '@troupe/hash-ring';
import type { TroupeError } from '@troupe/protocol';
import { clientHost } from '@troupe/service-kit';
import { LRUCache } from 'lru-cache';
import { expiryOf, unexpired } from './entry.ts';
import { matcherOf, type Pattern } from './pattern.ts';
import { type CacheSettings, invalidationTopic, storeName } from './settings.ts';

export type Command = { readonly key: string } & (
  | { readonly kind: 'set'; readonly entry: Value }
  | { readonly kind: 'delete' }
  | { readonly kind: 'lease' }
  /** Ends a lease. The entry is `null` if the load failed or found nothing. */
  | { readonly kind: 'loaded'; readonly lease: number; readonly entry: Value | null }
);

export type Answer =
  | { readonly kind: 'done' | 'revoked' | 'busy' }
  | { readonly kind: 'granted'; readonly lease: number }
  | { readonly kind: 'cached'; readonly entry: Value }
  | Failure;

/** The reads that a client has made since its last report. */
export interface Reads {
  readonly hitKeys: string[];
  nearHits: number;
  misses: number;
}

/** The statistics of a cache, summed over all clients. A shard's counts restart from 0 when its node crashes. */
export interface CacheStats {
  /** The reads that found a value, including `nearHits`. */
  hits: number;
  nearHits: number;
  misses: number;
  /** The calls of a loader. */
  loads: number;
  /** The entries removed to respect `maxEntries` or `maxBytes`. */
  evictions: number;
  /** The entries removed after their TTL. */
  expirations: number;
  entries: number;
  /** The lengths of all keys and stored entries, not counting replicas. */
  bytes: number;
}

interface ShardState {
  readonly id: string;
  readonly settings: CacheSettings;
}

/** The interval between removals of expired entries, in milliseconds. */
const SWEEP_INTERVAL = 1_000;
const DONE: Answer = { kind: 'done' };

const shards = new WeakMap<ShardState, Shard>();

function shardOf(state: ShardState, ctx: Context): Shard {
  const shard = shards.get(state) ?? new Shard(state, ctx);
  shards.set(state, shard);
  return shard;
}

export const CacheShard = defineActor(import.meta, 'CacheShard', {
  init: (state: ShardState): ShardState => ({ ...state }),
  hooks: {
    async started(state, ctx) {
      await shardOf(state, ctx).sweep();
    },
  },
  on: {
    settings: (state) => state.settings,
    write: async (state, commands: readonly Command[], ctx) => await shardOf(state, ctx).write(commands),
    read: (state, reads: Reads, ctx) => shardOf(state, ctx).recordReads(reads),
    revokeLeases: (state, pattern: Pattern, ctx) => shardOf(state, ctx).revokeLeases(pattern),
    stats: (state, _none: undefined, ctx) => shardOf(state, ctx).stats(),
    sweep: async (state, _none: undefined, ctx) => await shardOf(state, ctx).sweep(),
  },
});

export function emptyStats(): CacheStats {
  return { hits: 0, nearHits: 0, misses: 0, loads: 0, evictions: 0, expirations: 0, entries: 0, bytes: 0 };
}

class Shard {
  readonly #id: string;
  readonly #settings: CacheSettings;
  readonly #ctx: Context;
  /** The expiry time of each entry, in order of use. */
  readonly #index: LRUCache<string, number>;
  readonly #leases = new Map<string, { readonly lease: number; readonly expiresAt: number }>();
  /** The writes that the store has not received yet. `null` deletes. */
  #pending = new Map<string, Value | null>();
  /** Keys whose deletion failed. Each sweep tries again. */
  readonly #undeleted = new Set<string>();
  readonly #stats = emptyStats();
  #nextLease: number;
  /** A lower bound on all expiry times, which lets most sweeps skip the index. */
  #firstExpiry = Infinity;
  #isIndexComplete = false;

  constructor({ id, settings }: ShardState, ctx: Context) {
    this.#id = id;
    this.#settings = settings;
    this.#ctx = ctx;
    // A lease of an earlier incarnation must not match.
    this.#nextLease = ctx.choose('first lease', 2 ** 30) * 2 ** 20;
    this.#index = new LRUCache({
      max: settings.entriesPerShard,
      maxSize: Math.min(settings.bytesPerShard, Number.MAX_SAFE_INTEGER),
      dispose: (expiresAt, key, reason) => {
        if (reason !== 'evict') return;
        this.#pending.set(key, null);
        this.#stats[expiresAt <= ctx.now() ? 'expirations' : 'evictions']++;
      },
    });
  }

  async write(commands: readonly Command[]): Promise<Answer[]> {
    const answers = commands.map((command) => this.#apply(command));
    const failures = await this.#flush();
    return await Promise.all(
      commands.map(({ kind, key }, at) =>
        kind === 'lease' ? this.#lease(key) : (failures.get(key) ?? answers[at] ?? DONE),
      ),
    );
  }

  recordReads({ hitKeys, nearHits, misses }: Reads): void {
    for (const key of hitKeys) this.#index.get(key);
    this.#stats.hits += hitKeys.length;
    this.#stats.nearHits += nearHits;
    this.#stats.misses += misses;
  }

  revokeLeases(pattern: Pattern): void {
    const matches = matcherOf(pattern);
    for (const key of this.#leases.keys()) if (matches(key)) this.#leases.delete(key);
  }

  stats(): CacheStats {
    return { ...this.#stats, entries: this.#index.size, bytes: this.#index.calculatedSize };
  }

  async sweep(): Promise<void> {
    if (!this.#isIndexComplete) await this.#rebuildIndex();
    const now = this.#ctx.now();
    for (const [key, { expiresAt }] of this.#leases) if (expiresAt <= now) this.#leases.delete(key);
    if (this.#firstExpiry <= now) this.#expire(now);
    for (const key of this.#undeleted) this.#pending.set(key, null);
    await this.#flush();
    this.#ctx.after(SWEEP_INTERVAL, 'sweep');
  }

  #apply(command: Command): Answer {
    if (command.kind === 'lease') return DONE;
    const { key } = command;
    if (command.kind === 'loaded' && this.#leases.get(key)?.lease !== command.lease) return { kind: 'revoked' };
    this.#leases.delete(key);
    if (command.kind === 'delete') this.#remove(key);
    else if (command.entry !== null) {
      this.#pending.set(key, command.entry);
      this.#track(key, command.entry);
    }
    return DONE;
  }

  #track(key: string, entry: Value): void {
    const expiresAt = expiryOf(entry);
    const size = key.length + entry.length;
    if (size > this.#settings.bytesPerShard) {
      this.#stats.evictions++;
      return this.#remove(key);
    }
    // lru-cache updates an entry's size only if its value differs.
    this.#index.delete(key);
    this.#index.set(key, expiresAt, { size });
    this.#firstExpiry = Math.min(this.#firstExpiry, expiresAt);
  }

  #remove(key: string): void {
    this.#index.delete(key);
    this.#pending.set(key, null);
  }

  #expire(now: number): void {
    const expired: string[] = [];
    this.#firstExpiry = Infinity;
    this.#index.forEach((expiresAt, key) => {
      if (expiresAt <= now) expired.push(key);
      else this.#firstExpiry = Math.min(this.#firstExpiry, expiresAt);
    });
    for (const key of expired) this.#remove(key);
    this.#stats.expirations += expired.length;
  }

  /** Another client may have finished its load since the caller's miss, so the store is read again. */
  async #lease(key: string): Promise<Answer> {
    const now = this.#ctx.now();
    if ((this.#leases.get(key)?.expiresAt ?? now) > now) return { kind: 'busy' };
    const lease = this.#nextLease++;
    this.#leases.set(key, { lease, expiresAt: now + this.#settings.loadTimeout });
    const read = await this.#store()
      .then((store) => store.run({ kind: 'get', key }))
      .catch(failureOf);
    const entry = read.kind === 'read' ? unexpired(read.values[0], now) : undefined;
    if (read.kind === 'failed' || entry !== undefined) this.#leases.delete(key);
    if (read.kind === 'failed') return read;
    if (entry !== undefined) return { kind: 'cached', entry };
    this.#stats.loads++;
    return { kind: 'granted', lease };
  }

  async #flush(): Promise<Map<string, Failure>> {
    const failures = new Map<string, Failure>();
    const pending = this.#pending;
    if (pending.size === 0) return failures;
    this.#pending = new Map();
    const connecting = this.#store();
    const writes = [...pending].map(async ([key, value]) => {
      this.#undeleted.delete(key);
      try {
        await (await connecting).run(value === null ? { kind: 'delete', key } : { kind: 'put', key, value });
      } catch (error) {
        failures.set(key, failureOf(error));
        if (value === null) this.#undeleted.add(key);
      }
    });
    await Promise.all(writes);
    const { name, near } = this.#settings;
    if (near !== undefined) this.#ctx.publish(invalidationTopic(name), [...pending.keys()]);
    return failures;
  }

  /** The entries survive a crash of this shard in the store's other replicas. */
  async #rebuildIndex(): Promise<void> {
    const ring = new HashRing(this.#settings.shards);
    try {
      await scanMembers(await this.#store(), '', ({ key, values: [entry] }) => {
        const isKnown = this.#index.has(key) || this.#pending.has(key) || this.#undeleted.has(key);
        if (entry !== undefined && !isKnown && ring.get(key) === this.#id) this.#track(key, entry);
      });
      this.#isIndexComplete = true;
    } catch (err) {
      clientHost(this.#ctx).log.warn({ err }, 'a cache shard cannot list its entries: retrying');
    }
  }

  #store(): Promise<Connection> {
    return connectionTo(this.#ctx, storeName(this.#settings.name));
  }
}

function failureOf(error: unknown): Failure {
  const { code, message } = error as TroupeError;
  return { kind: 'failed', code: code as Failure['code'], message };
}
