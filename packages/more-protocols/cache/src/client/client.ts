/** The client that all of one owner's handles to a cache share. */
import { dhtError } from '@troupe/dht/connection';
import { isTroupeError } from '@troupe/protocol';
import { threshold } from '@troupe/protocol/internal';
import { type Cancel, type ClientHost, cachedClient, Lifetime } from '@troupe/service-kit';
import { askWhenFree, findMembers, type MemberRef, memberName } from '../directory.ts';
import type { Command, Found, Results, Welcome } from '../messages.ts';
import { keepRelay } from '../relay.ts';
import { type CacheSettings, invalidationTopic, stopTopic } from '../settings.ts';
import { partitionOf } from '../view.ts';
import type { Call } from './calls.ts';
import { Loads } from './loads.ts';
import { NearCache } from './near-cache.ts';
import { Router } from './router.ts';

/** How long `attach` waits for a member. @units milliseconds */
const CONNECT_TIMEOUT = 15_000;
/** Near hits are reported after this many milliseconds, or earlier if there are many or the client writes. */
const REPORT_DELAY = 50;
const REPORT_LENGTH_MAX = threshold('cache.client.reportLengthMax', 1_024, [1, 2, 5]);

export function notRunning(name: string): Error {
  const message = `The cache '${name}' is not running. Start it first, or check the name.`;
  return dhtError('TROUPE_DHT_NOT_RUNNING', message, { store: name });
}

/**
 * Returns the host's client of a cache, and opens it on first use.
 *
 * @param own the members that the host has just started
 * @throws (rejects) TROUPE_DHT_NOT_RUNNING, TROUPE_DHT_UNAVAILABLE
 */
export function clientOf(host: ClientHost, name: string, own?: readonly MemberRef[]): Promise<CacheClient> {
  return cachedClient(host, `cache\0${name}`, async (forget) => {
    const refs = own ?? (await findMembers(host, name));
    const client = new CacheClient(host, await welcomeFrom(host, name, refs), refs);
    client.lifetime.onClose(forget);
    return client;
  });
}

/** Returns a client for members that the host has just started. It replaces an earlier client with other settings. */
export async function clientOfStarted(
  host: ClientHost,
  settings: CacheSettings,
  own: readonly MemberRef[],
): Promise<CacheClient> {
  const client = await clientOf(host, settings.name, own);
  if (JSON.stringify(client.settings) === JSON.stringify(settings)) return client;
  await client.lifetime.close();
  return await clientOf(host, settings.name, own);
}

/** Returns the first answer of the members. */
export async function welcomeFrom(
  host: ClientHost,
  name: string,
  refs: readonly MemberRef[],
  timeout: number = CONNECT_TIMEOUT,
): Promise<Welcome> {
  const asks = refs.map((ref) => askWhenFree(host, timeout, () => ref.ask.welcome(false, { timeout })));
  return await Promise.any(asks).catch((cause: AggregateError) => {
    if (cause.errors.every((error) => isTroupeError(error, 'TROUPE_DEAD_REF'))) throw notRunning(name);
    throw dhtError('TROUPE_DHT_UNAVAILABLE', `No member of cache '${name}' answered. Retry later.`, {}, cause);
  });
}

export class CacheClient {
  readonly host: ClientHost;
  /** Closes when the owner ends, or a cache on threads stops. */
  readonly lifetime: Lifetime;
  readonly settings: CacheSettings;
  readonly router: Router;
  readonly loads: Loads = new Loads(this);
  readonly near: NearCache | undefined;
  readonly #found: readonly MemberRef[];
  #nearHits: string[] = [];
  #cancelReport: Cancel | undefined;

  constructor(host: ClientHost, welcome: Welcome, found: readonly MemberRef[]) {
    const { name, near, isClustered } = welcome.settings;
    const lifetime = new Lifetime(host, name);
    this.host = host;
    this.lifetime = lifetime;
    this.#found = found;
    this.settings = welcome.settings;
    this.near = near && new NearCache(near);
    // A member that has crashed may not have sent its invalidations.
    this.router = new Router(host, welcome, () => this.near?.clear());
    const stopped = `The client of cache '${name}' has stopped. The write may still take effect.`;
    const errorFor = (mayHaveEffect: boolean): Error =>
      mayHaveEffect ? dhtError('TROUPE_DHT_OUTCOME_UNKNOWN', stopped) : notRunning(name);
    lifetime.onClose(() => this.reportNearHits());
    lifetime.onClose(() => this.router.close(errorFor));
    if (!isClustered) lifetime.onClose(host.subscribe(stopTopic(name), () => void lifetime.close()));
    if (near === undefined) return;
    lifetime.onClose(
      host.subscribe(invalidationTopic(name), (keys) => {
        if (keys === null) this.near?.clear();
        else for (const key of keys) this.near?.invalidate(key);
      }),
    );
    if (isClustered) lifetime.onClose(keepRelay(host, name));
  }

  read(key: string, call: Call): Found | Promise<Found | null> {
    const { near } = this;
    if (near === undefined) return this.send({ kind: 'get', key }, call);
    const now = this.host.now();
    const copy = near.get(key, now);
    if (copy === undefined) return near.fill(key, now, this.send({ kind: 'get', key }, call));
    if (this.#nearHits.push(key) >= REPORT_LENGTH_MAX.value) this.reportNearHits();
    else this.#cancelReport ??= this.host.after(REPORT_DELAY, () => this.reportNearHits());
    return copy;
  }

  /** Sends a command to the primary of its key. */
  send<C extends Command & { readonly key: string }>(command: C, call: Call): Promise<Results[C['kind']]> {
    if (this.lifetime.isClosed) return Promise.reject(notRunning(this.settings.name));
    return this.router.send(partitionOf(command.key), command, call);
  }

  /** Like `send`, for a command that may change its key. */
  write<C extends Command & { readonly key: string }>(command: C, call: Call): Promise<Results[C['kind']]> {
    const { near } = this;
    if (near === undefined) return this.send(command, call);
    // The members must know about recent reads before they evict.
    this.reportNearHits();
    // Later reads miss, and so queue behind this command.
    near.invalidate(command.key);
    // The member's invalidation may arrive after the caller's next read.
    return this.send(command, call).finally(() => near.invalidate(command.key));
  }

  /** Returns a member. The directory of a new client may not list it yet. */
  memberOf(id: string): MemberRef | undefined {
    const name = memberName(this.settings.name, id);
    return this.router.directory.refs.get(id) ?? this.#found.find((ref) => ref.name === name);
  }

  /** Reports the reads that the members have not seen, for their statistics and their order of eviction. */
  reportNearHits(): void {
    if (this.#nearHits.length === 0) return;
    this.#cancelReport?.();
    this.#cancelReport = undefined;
    const { view, directory } = this.router;
    const options = { timeout: this.settings.quorumTimeout };
    for (const [id, keys] of Map.groupBy(this.#nearHits, (key) => view?.placements[partitionOf(key)]?.holders[0])) {
      const ref = directory.refs.get(id ?? '');
      if (ref !== undefined) askWhenFree(this.host, 0, () => ref.ask.recordNearHits(keys, options)).catch(() => {});
    }
    this.#nearHits = [];
  }
}
