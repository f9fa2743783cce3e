/**
 * Wakes the entities of one process's shards when their reminders or undelivered messages are due. Every save passes through the main node, so
 * one timer for the earliest reminder is enough, and the store is not polled.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import { nextPause, type Threshold, threshold } from '@troupe/protocol/internal';
import { ALL_SHARDS, shardOfId } from '../routing/placement.ts';
import { routerFor } from '../routing/router.ts';
import type { DueEntity, EntityStore } from '../store/entity-store.ts';
import { POSTPONE } from './store-client.ts';

/** The most entities that are woken concurrently, so that reminders do not flood the system after downtime. */
const WAKES_MAX: Threshold = threshold('entity.reminder-clock.wakesMax', 64, [1, 2, 5]);
/** How long an entity whose node does not answer counts towards `WAKES_MAX`, in milliseconds. */
const SLOT_TIMEOUT = 1_000;
/** The delay after a failure, and the longest sleep, which bounds the effect of a change of the wall clock. */
const RETRY = 1_000;
const SLEEP_MAX = 60_000;
const WAKE_TIMEOUT = 60_000;
/** The most entities that `wakePostponed` examines. The others are woken at their time. */
const POSTPONED_MAX = threshold('entity.reminder-clock.postponedMax', 16_384, [1, 5]);

export class ReminderClock {
  private readonly kernel: BareKernel;
  private readonly store: EntityStore;
  private readonly shards: () => readonly number[];
  private readonly waking = new Set<string>();
  /** Those of them that count towards `WAKES_MAX`, with the time at which they stop counting. */
  private readonly slots = new Map<string, number>();
  /** For entities that could not be woken: when to try again, and the delay before that attempt. */
  private readonly failed = new Map<string, { readonly retryAt: number; readonly delay: number }>();
  private timer: Timer | undefined = undefined;
  private dueAt = Number.POSITIVE_INFINITY;
  private isScanning = false;
  private isStopped = false;

  constructor(kernel: BareKernel, store: EntityStore, shards: () => readonly number[]) {
    this.kernel = kernel;
    this.store = store;
    this.shards = shards;
  }

  /** Looks for due reminders no later than this wall-clock time. */
  expect(dueAt: number): void {
    if (dueAt >= this.dueAt || this.isStopped) return;
    this.dueAt = dueAt;
    if (!this.isScanning) this.arm();
  }

  /** Wakes the entities that other hosts may have put off for lack of their code. Waking one early is harmless. */
  async wakePostponed(types: readonly string[]): Promise<void> {
    const due = await this.store.due(ALL_SHARDS, Math.ceil(this.now()) + POSTPONE.max, POSTPONED_MAX.value);
    const left = due.filter(({ type }) => types.includes(type));
    while (left.length > 0 && !this.isStopped)
      await Promise.all(left.splice(0, WAKES_MAX.value).map((entity) => this.wake(entity, idOf(entity))));
  }

  stop(): void {
    this.isStopped = true;
    this.kernel.timers.cancel(this.timer);
  }

  private arm(): void {
    const { timers } = this.kernel;
    timers.cancel(this.timer);
    if (this.dueAt === Number.POSITIVE_INFINITY || this.isStopped) return;
    this.timer = timers.after(Math.min(Math.max(0, this.dueAt - this.now()), SLEEP_MAX), () => void this.scan());
  }

  private async scan(): Promise<void> {
    this.isScanning = true;
    this.dueAt = Number.POSITIVE_INFINITY;
    try {
      for (const [id, until] of this.slots) if (until <= this.kernel.timers.now()) this.slots.delete(id);
      const limit = WAKES_MAX.value + this.waking.size + this.failed.size + 1;
      const shards = this.shards();
      const entities = await this.store.due(shards, Number.MAX_SAFE_INTEGER, limit);
      const ids = new Set(entities.map(idOf));
      // A failed save loses the shard for a moment, and the backoff must outlast that.
      for (const [id, { retryAt }] of this.failed)
        if (!ids.has(id) && (retryAt <= this.now() || shards.includes(shardOfId(id)))) this.failed.delete(id);
      for (const entity of entities) {
        const id = idOf(entity);
        const dueAt = Math.max(entity.dueAt, this.failed.get(id)?.retryAt ?? 0);
        if (dueAt > this.now()) this.expect(dueAt);
        else if (this.slots.size >= WAKES_MAX.value) this.expect(this.now() + SLOT_TIMEOUT);
        else if (!this.waking.has(id) && !this.isStopped) void this.wake(entity, id);
      }
    } catch (err) {
      this.kernel.host.log.warn({ err }, 'could not read the reminders of entities');
      this.expect(this.now() + RETRY);
    }
    this.isScanning = false;
    this.arm();
  }

  private async wake({ type, key }: DueEntity, id: string): Promise<void> {
    this.waking.add(id);
    this.slots.set(id, this.kernel.timers.now() + SLOT_TIMEOUT);
    const request = { type, key, kind: null, payload: undefined, timeout: WAKE_TIMEOUT };
    // The reply is false if the entity's own clock found nothing due.
    const hasFired = await routerFor(this.kernel, type)
      .call(request)
      .then(
        ({ value }) => value === true,
        () => undefined,
      );
    this.waking.delete(id);
    this.slots.delete(id);
    if (hasFired) this.failed.delete(id);
    else {
      const delay = nextPause({ min: hasFired === false ? 1 : RETRY, max: SLEEP_MAX }, this.failed.get(id)?.delay ?? 0);
      this.failed.set(id, { retryAt: this.now() + delay, delay });
    }
    this.expect(0);
  }

  private now(): number {
    return this.kernel.host.clock.wall();
  }
}

const idOf = ({ type, key }: DueEntity): string => `${type}/${key}`;
