/** The entities in one node's memory. It passivates those that are idle, and the least recently used beyond a limit. */

import type { BareKernel, Timer } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import type { PassivationReason } from '../definition/define-entity.ts';
import { within } from '../waiting.ts';
import type { Activation } from './activation.ts';

/** The bounds on the interval at which idle entities are passivated, in milliseconds. */
const SWEEP = { min: 10, max: 10_000 } as const;

/** After this many sweeps without a call, only busy entities remain, and `backsOff` selects the longest interval. */
const QUIET_SWEEPS = threshold('entity.activation-table.quietSweeps', 64, [8]);

export interface TableLimits {
  readonly activeMax: number;
  /** Saves CPU time while entities wait, but delays their passivation. Users can observe that in their own hooks. */
  readonly backsOff: boolean;
  /** The shortest `idle` of all definitions. */
  readonly idle: number;
  /** How long a `passivated` hook may take, and again its resources. */
  readonly hookTimeout: number;
}

export interface TableOwner {
  /** Passivates an entity if it has nothing to do. */
  passivateIfIdle(activation: Activation): void;
  onSweep(now: number): void;
}

export class ActivationTable {
  /** By `type/key`, least recently used first. */
  readonly active = new Map<string, Activation>();
  /** The entities whose `passivated` hook is running or whose resources are closing. Their next activation waits. */
  readonly retiring = new Map<string, Promise<void>>();
  private readonly kernel: BareKernel;
  private readonly owner: TableOwner;
  private limits: TableLimits = { activeMax: 0, backsOff: false, idle: Infinity, hookTimeout: 0 };
  private sweeper: Timer | undefined = undefined;
  private quietSweeps = 0;
  /** The number of active entities at which to passivate next. */
  private trimAt = 0;

  constructor(kernel: BareKernel, owner: TableOwner) {
    this.kernel = kernel;
    this.owner = owner;
  }

  configure(limits: TableLimits): void {
    this.limits = limits;
    this.trimAt = limits.activeMax;
    // A sweep that was planned before a restart of the service would use the earlier limits.
    this.kernel.timers.cancel(this.sweeper);
    this.sweeper = undefined;
  }

  /** Removes an idle or closed entity, and runs its `passivated` hook. */
  remove(activation: Activation, reason: PassivationReason): void {
    const { id, type, live } = activation;
    if (this.active.get(id) === activation) this.active.delete(id);
    const wasActive = activation.remove();
    if (type.hooks.passivated === undefined && !live?.hasResources) return;
    const limit = (work: Promise<void>): Promise<void> => within(this.kernel, this.limits.hookTimeout, work);
    const earlier = this.retiring.get(id);
    const retiring = this.kernel.current
      .as(undefined, () => Promise.all([earlier, activation.liveParts.retire(reason, wasActive, limit)]))
      .then(() => void (this.retiring.get(id) === retiring && this.retiring.delete(id)));
    this.retiring.set(id, retiring);
  }

  /** Called after entities have been used. */
  tidy(): void {
    this.trim();
    if (this.quietSweeps >= QUIET_SWEEPS.value) {
      this.kernel.timers.cancel(this.sweeper);
      this.sweeper = undefined;
    }
    this.quietSweeps = 0;
    if (this.sweeper === undefined) this.sweepLater();
  }

  /** Passivates the least recently used entities beyond the limit, a tenth at a time. Busy entities stay. */
  private trim(): void {
    if (this.active.size <= this.trimAt) return;
    const { activeMax } = this.limits;
    const step = Math.floor(activeMax / 10);
    for (const activation of this.active.values()) {
      if (this.active.size <= activeMax - step) break;
      this.owner.passivateIfIdle(activation);
    }
    this.trimAt = Math.max(activeMax, this.active.size + step);
  }

  private sweepLater(): void {
    const { timers } = this.kernel;
    const { idle, activeMax, backsOff } = this.limits;
    if (backsOff) this.quietSweeps++;
    const delay =
      this.quietSweeps >= QUIET_SWEEPS.value ? SWEEP.max : Math.min(Math.max(idle / 4, SWEEP.min), SWEEP.max);
    this.sweeper = timers.after(delay, () => {
      const now = timers.now();
      this.owner.onSweep(now);
      for (const activation of this.active.values()) {
        if (now - activation.usedAt < idle) break;
        if (now - activation.usedAt >= activation.type.idle) this.owner.passivateIfIdle(activation);
      }
      this.trimAt = activeMax;
      this.trim();
      this.sweeper = undefined;
      if (this.active.size > 0) this.sweepLater();
    });
  }
}
