/** Finds the staged rows and the intakes for which this process is responsible, and has their entities read them. */

import type { BareKernel, Timer } from '@troupe/actors/host';
import { clusterSupports } from '@troupe/actors/internal';
import { isTroupeError } from '@troupe/protocol';
import { nextPause } from '@troupe/protocol/internal';
import { routerFor } from '../routing/router.ts';
import { type Batch, type Progress, relayOf } from '../sharding/relay-entity.ts';
import type { Intake } from '../store/postgres-intake.ts';
import type { Staging } from '../store/postgres-staging.ts';

/**
 * The delay between polls, in milliseconds. It doubles from `min` to `max` while nothing is found. A process that owns
 * nothing polls only to notice a restart of the server before a call does.
 */
const POLL = { min: 8, max: 500, withoutWork: 2_000 } as const;
const CALL_TIMEOUT = 30_000;

/** The types whose relays this process serves, and the queues that it serves. */
interface Served {
  readonly relayed: readonly string[];
  readonly queues: readonly string[];
}

/** The reply of a queue's handler `intake`. */
export interface IntakeProgress {
  readonly position: number;
  readonly hasMore: boolean;
}

export class StagingPoller {
  /** The error of each type whose latest attempt has failed. */
  readonly failures = new Map<string, unknown>();
  /** The queues whose intake has messages while the owner may have release 0.3, which cannot read them. */
  unread: readonly string[] = [];
  private readonly kernel: BareKernel;
  private readonly staging: Staging;
  private readonly queues: readonly string[];
  private readonly served: () => Served;
  private readonly relaying = new Set<string>();
  private readonly collecting = new Set<string>();
  private timer: Timer | undefined = undefined;
  private delay: number = POLL.max;
  private isPolling = false;
  private isStopped = false;

  /** @param queues All queues that have an intake. */
  constructor(kernel: BareKernel, staging: Staging, queues: readonly string[], served: () => Served) {
    this.kernel = kernel;
    this.staging = staging;
    this.queues = queues;
    this.served = served;
  }

  pollSoon(): void {
    if (this.delay === POLL.min || (this.timer !== undefined && isEmpty(this.served()))) return;
    this.delay = POLL.min;
    if (!this.isPolling) this.arm();
  }

  stop(): void {
    this.isStopped = true;
    this.kernel.timers.cancel(this.timer);
  }

  private arm(): void {
    this.kernel.timers.cancel(this.timer);
    if (!this.isStopped) this.timer = this.kernel.timers.after(this.delay, () => void this.poll());
  }

  private async poll(): Promise<void> {
    const { staging, kernel, queues } = this;
    const intake = staging.intake as Intake;
    const served = this.served();
    this.isPolling = true;
    this.delay = isEmpty(served) ? POLL.withoutWork : nextPause(POLL, this.delay);
    // The store's own health check reports a server that is down.
    const none = (): never[] => [];
    const isMixed = queues.length > 0 && !clusterSupports(kernel, '0.4');
    if (isMixed) await intake.redirect(queues).catch(none);
    const others = isMixed ? queues.filter((type) => !served.queues.includes(type)) : [];
    this.unread = others.length === 0 ? [] : (await intake.waiting(others).catch(none)).map(({ type }) => type);
    const pending: string[] = await staging.pending(served.relayed).catch(none);
    const heads = served.queues.length === 0 || this.isStopped ? [] : await intake.waiting(served.queues).catch(none);
    const waiting = heads.map(({ type }) => type);
    for (const type of this.failures.keys())
      if (!pending.includes(type) && !waiting.includes(type)) this.failures.delete(type);
    for (const type of pending) void this.attempt(this.relaying, type, () => this.relay(type));
    for (const { type, position, backlog } of heads)
      void this.attempt(this.collecting, type, async () => {
        await this.admit(type, backlog === 'direct' ? await intake.collect(type) : position);
        // Producers notify the queue themselves, but transactions cannot.
        if (backlog === 'direct') this.pollSoon();
      });
    this.isPolling = false;
    this.arm();
  }

  private async attempt(running: Set<string>, type: string, work: () => Promise<void>): Promise<void> {
    if (running.has(type) || this.isStopped) return;
    running.add(type);
    try {
      await work();
      this.failures.delete(type);
    } catch (err) {
      if (!this.failures.has(type) && !this.isStopped && !isTroupeError(err, 'TROUPE_STOPPED'))
        this.kernel.host.log.warn({ type, err }, 'messages from PostgreSQL were not delivered, and will be retried');
      this.failures.set(type, err);
    }
    running.delete(type);
  }

  /** Forwards batches until none is left, or the relay's outbox is full. */
  private async relay(type: string): Promise<void> {
    let progress = await askRelay<Progress>(this.kernel, type, 'progress');
    for (;;) {
      const { epoch, batches } = progress;
      const rows = await this.staging.advance(type, progress);
      if (rows.length === 0 || this.isStopped) break;
      progress = await askRelay<Progress>(this.kernel, type, 'forward', { epoch, batches, rows });
      if (progress.batches === batches) break;
      this.pollSoon();
    }
  }

  private async admit(type: string, upTo: number): Promise<void> {
    for (let hasMore = upTo > 0; hasMore && !this.isStopped; )
      ({ hasMore } = await ask<IntakeProgress>(this.kernel, type, '', 'intake', upTo));
  }
}

const isEmpty = ({ relayed, queues }: Served): boolean => relayed.length + queues.length === 0;

export const askRelay = <T>(kernel: BareKernel, type: string, kind: string, payload?: Batch | string): Promise<T> =>
  ask<T>(kernel, relayOf(type), type, kind, payload);

async function ask<T>(kernel: BareKernel, type: string, key: string, kind: string, payload: unknown): Promise<T> {
  const request = { type, key, kind, payload, requestId: undefined, timeout: CALL_TIMEOUT };
  return (await routerFor(kernel, type).call(request)).value as T;
}
