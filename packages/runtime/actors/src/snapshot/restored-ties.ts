/**
 * The timers, monitors, subscriptions and watches of one node's restored actors. Each kind is started in its original
 * order across all actors, because that order decides which actor is notified first.
 */

import { type ActorTimer, armTimer, TimerMessage } from '../cell/actor-timers.ts';
import { type Cell, Flag, HELD } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Topics } from '../naming/topics.ts';
import { watchOffers } from '../naming/watches.ts';
import type { ActorRef } from '../send/ref.ts';
import { byRank, type TimerDetails, UNRANKED } from './actor-details.ts';
import { kindOf } from './changed-code.ts';
import type { Body } from './restore-plan.ts';
import type { TimerSnapshot } from './system-snapshot.ts';

interface Tie {
  readonly rank: number;
  start(): void;
}

interface PendingTimer {
  readonly due: Milliseconds;
  readonly rank: number;
  readonly own: ActorTimer;
}

export class RestoredTies {
  private readonly kernel: Kernel;
  private readonly timers: PendingTimer[] = [];
  /** Ranks of different kinds are unrelated, so sorting them together keeps the order of each kind. */
  private readonly others: Tie[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** @throws TROUPE_SNAPSHOT_MISMATCH */
  add(cell: Cell, { timers, monitors, topics, watches, details }: Body): void {
    const { kernel, others } = this;
    if (timers.length > 0) {
      const byName = new Map(details.timers?.map((timer) => [timer.name, timer]));
      for (const timer of timers) this.addTimer(cell, timer, byName.get(timer.name));
    }
    for (const [at, target] of (monitors as unknown as ActorRef[]).entries())
      others.push({ rank: details.monitors?.[at] ?? UNRANKED, start: () => kernel.monitors.monitor(cell, target) });
    for (const [at, { topic, kind: name }] of topics.entries()) {
      const kind = kindOf(cell.ref, name, 'a subscription');
      // Another node may resume and publish before this one has subscribed.
      kernel.use(Topics).expect(topic);
      const start = (): void => kernel.use(Topics).subscribe({ name: topic }, cell, kind);
      others.push({ rank: details.topics?.[at] ?? UNRANKED, start });
    }
    // A watch ends with its incarnation.
    if ((cell.flags & Flag.Failed) !== 0) return;
    for (const [at, { key, kind: name }] of watches.entries()) {
      const kind = kindOf(cell.ref, name, 'a watch');
      const start = (): void => watchOffers(kernel.lifecycle.contextOf(cell), { key, kind });
      others.push({ rank: details.watches?.[at] ?? UNRANKED, start });
    }
  }

  /** Call it when all nodes have created their actors, before any actor resumes. */
  start(): void {
    const { timers } = this.kernel;
    const now = timers.now();
    for (const { due, own } of this.timers.splice(0).sort((a, b) => a.due - b.due || a.rank - b.rank))
      timers.move(own.timer, now + Math.max(0, due), own.timer.fire);
    for (const tie of byRank(this.others.splice(0))) tie.start();
  }

  private addTimer(cell: Cell, timer: TimerSnapshot, details: TimerDetails | undefined): void {
    const { name, left, period, payload } = timer;
    const kind = kindOf(cell.ref, timer.kind, 'a timer');
    // The timer gets its time in `start`.
    armTimer(cell, name, Number.POSITIVE_INFINITY, period, kind, payload);
    const own = cell.ensureCold().timers?.get(name) as ActorTimer;
    // `left` is 0 for every timer that is late or has fired. The application may also have changed it.
    const isExact = left === 0 && details !== undefined && (details.due < 0 || details.queued.length > 0);
    this.timers.push({ due: isExact ? details.due : left, rank: details?.rank ?? UNRANKED, own });
  }
}

/** Queues the message of a timer that had fired. Cancelling the timer still discards it. */
export function requeueTimer(cell: Cell, name: string): void {
  const { kernel } = cell;
  const own = cell.ensureCold().timers?.get(name) as ActorTimer;
  const { kind, period, payload, timer } = own;
  if (period === undefined) kernel.timers.cancel(timer);
  const value = period === undefined ? payload : kernel.copy(payload, 'payload');
  cell.enqueue(kind | HELD, value, new TimerMessage(cell, kind, name, own));
}
