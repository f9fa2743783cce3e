/**
 * Finds the staged rows and the intakes for which this process is responsible, and has their entities read them. NOTIFY
 * would avoid the polling, but it serializes the commits of the application, and rules out PREPARE TRANSACTION.
 */

import { plainError } from '@troupe/actors';
import type { BareKernel, Timer } from '@troupe/actors/host';
import { nextPause } from '@troupe/protocol/internal';
import { addCheck, type Lifetime } from '@troupe/service-kit';
import { namespaceOf, namespacesOf, partOf, type ServiceKind } from '../namespaces.ts';
import { shardOf } from '../routing/placement.ts';
import { routerFor } from '../routing/router.ts';
import type { Coordinator } from '../sharding/coordinator.ts';
import { relayOf } from '../sharding/legacy/relay.ts';
import type { Poller } from '../sharding/staging-calls.ts';
import { type Staging, StagingLink } from '../store/postgres-staging.ts';
import { sleep } from '../waiting.ts';
import { askEntity } from './intake.ts';
import { kernelOf } from './service-handle.ts';
import { StagedDelivery } from './staged-delivery.ts';
import { StagedWaits } from './staged-waits.ts';

/**
 * The delay between polls, in milliseconds. It doubles from `min` to `max` while nothing is found. A process that owns
 * nothing polls only to notice a restart of the server before a call does.
 */
const POLL = { min: 8, max: 500, withoutWork: 2_000 } as const;

/** The reply of a queue's handler `intake`. */
export interface IntakeProgress {
  readonly position: number;
  readonly hasMore: boolean;
}

const isQueue = (type: string): boolean => namespaceOf(type) === 'queue';
/** The host of this shard polls for a type's rows. Every release must choose the same shard. */
const shardOfRows = (type: string): number => shardOf(relayOf(type).type, type);

export class StagingPoller implements Poller {
  private readonly lifetime: Lifetime;
  private readonly kernel: BareKernel;
  private readonly coordinator: Coordinator;
  private readonly staging: Staging;
  private readonly types = new Map<string, { readonly delivery: StagedDelivery; readonly waits: StagedWaits }>();
  /** The error of each type whose latest attempt has failed. */
  private readonly failures = new Map<string, unknown>();
  private readonly running = new Set<string>();
  private readonly waking = new Set<string>();
  private timer: Timer | undefined = undefined;
  private delay: number = POLL.max;
  private isPolling = false;

  constructor(lifetime: Lifetime, coordinator: Coordinator, types: readonly string[]) {
    this.lifetime = lifetime;
    this.kernel = kernelOf(lifetime.host.owner);
    this.coordinator = coordinator;
    this.staging = coordinator.store.staging as Staging;
    for (const type of types) {
      const delivery = new StagedDelivery(this.kernel, coordinator.store, type);
      const find = async (keys: readonly (string | undefined)[]): ReturnType<Staging['spans']> => {
        const [spans, { receivers }] = [await this.staging.spans(type, keys), await delivery.relayed()];
        return spans.map((span, index) => (receivers.includes(keys[index]!) ? [0, Math.max(0, span[1])] : span));
      };
      this.types.set(type, { delivery, waits: new StagedWaits(this.kernel, find, () => this.wake(type)) });
    }
  }

  /** Polls until the service closes. It first moves the jobs that release 0.3 has left, so that none is overtaken. */
  async start(kind: ServiceKind): Promise<void> {
    const { lifetime, kernel } = this;
    for (const each of namespacesOf(kind)) lifetime.defer(() => (partOf(kernel, StagingLink, each).target = undefined));
    lifetime.onClose(() => kernel.timers.cancel(this.timer));
    addCheck(lifetime, kind, () => ({
      parts: Array.from(this.failures, ([type, error]) => {
        const reason = `Messages from PostgreSQL are not being delivered. ${plainError(error).message}`;
        return { type: 'store', kind, name: `${lifetime.name}/${type}`, state: 'degraded', reason } as const;
      }),
    }));
    const queues = [...this.types.keys()].filter(isQueue);
    for (const type of await this.staging.pending(queues).catch(() => [])) await this.deliver(type);
    this.pollSoon();
  }

  untilTaken(type: string, key: string | undefined, timeout: number): Promise<boolean> {
    return this.types.get(type)?.waits.add(key, timeout) ?? Promise.resolve(true);
  }

  wake(type: string): void {
    const { coordinator, waking } = this;
    const shard = isQueue(type) ? shardOf(type, '') : shardOfRows(type);
    if (coordinator.local.serves(type, shard)) return this.pollSoon();
    // A poll is followed by several others, which find the rows that are added while this request is in flight.
    if (waking.has(type)) return;
    waking.add(type);
    void Promise.all([coordinator.wakePoller(type, shard), sleep(this.kernel, POLL.min)]).then(() =>
      waking.delete(type),
    );
  }

  pollSoon(): void {
    if (this.delay === POLL.min) return;
    this.delay = POLL.min;
    if (!this.isPolling) this.arm();
  }

  private arm(): void {
    this.kernel.timers.cancel(this.timer);
    if (!this.lifetime.isClosed) this.timer = this.kernel.timers.after(this.delay, () => void this.poll());
  }

  private async poll(): Promise<void> {
    const { staging, lifetime } = this;
    const [{ local }, types] = [this.coordinator, [...this.types.keys()]];
    const served = types.filter((type) => local.serves(type, shardOfRows(type)));
    const queues = types.filter((type) => staging.intake && isQueue(type) && local.serves(type, shardOf(type, '')));
    this.isPolling = true;
    this.delay = served.length + queues.length === 0 ? POLL.withoutWork : nextPause(POLL, this.delay);
    // The store's own health check reports a server that is down.
    const pending: string[] = await staging.pending(served).catch(() => []);
    const heads = queues.length === 0 || lifetime.isClosed ? [] : await staging.intake!.waiting(queues).catch(() => []);
    for (const type of this.failures.keys())
      if (!pending.includes(type) && !heads.some((head) => head.type === type)) this.failures.delete(type);
    for (const type of pending) void this.deliver(type);
    for (const { type, position, hasStaged } of heads)
      void this.attempt(`intake ${type}`, type, async () => {
        const request = {
          type,
          key: '',
          kind: 'intake',
          payload: hasStaged ? await staging.intake!.moveStaged(type) : position,
        };
        for (let hasMore = request.payload > 0; hasMore && !lifetime.isClosed;)
          ({ hasMore } = await askEntity<IntakeProgress>(this.kernel, request));
        if (hasStaged) this.pollSoon();
      });
    this.isPolling = false;
    this.arm();
  }

  private deliver(type: string): Promise<void> {
    const onPage = (hasProgress: boolean): boolean => {
      if (hasProgress) this.pollSoon();
      return !this.lifetime.isClosed && this.coordinator.local.serves(type, shardOfRows(type));
    };
    return this.attempt(type, type, () => this.types.get(type)?.delivery.run(onPage));
  }

  private async attempt(name: string, type: string, work: () => unknown): Promise<void> {
    if (this.running.has(name) || this.lifetime.isClosed) return;
    this.running.add(name);
    try {
      await work();
      this.failures.delete(type);
    } catch (err) {
      if (!this.failures.has(type) && !this.lifetime.isClosed && !routerFor(this.kernel, type).isStopping)
        this.kernel.host.log.warn({ type, err }, 'messages from PostgreSQL were not delivered, and will be retried');
      this.failures.set(type, err);
    }
    this.running.delete(name);
  }
}
