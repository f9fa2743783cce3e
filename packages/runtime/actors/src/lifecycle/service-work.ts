/**
 * Finds out whether the services and compute tasks of some nodes have work. It is used once the program's actors have
 * `Flag.Ending`, so every other actor belongs to a service. Streams and the traffic that protocols keep up are not work.
 */

import { Cell, Flag } from '../cell/cell.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Stat } from '../kernel/stats.ts';
import type { Channel } from '../nodes/control.ts';
import { asked, either, oneOf } from '../nodes/control-check.ts';
import { LaneBarriers } from '../nodes/lane-barriers.ts';
import { isCount } from '../nodes/wire.ts';
import { hasWork } from './unfinished-work.ts';

/** How long a node waits for the others to read its messages, before it reports that it cannot tell. */
export const FLUSH_TIME: Milliseconds = 500;

/**
 * What a check for work has found. A number means no work, and changes whenever there has been some. With `unknown`,
 * messages may be on their way.
 */
export type Activity = number | 'busy' | 'unknown';

export const isActivity = either(isCount, oneOf('busy', 'unknown'));

export function combine(parts: readonly Activity[]): Activity {
  if (parts.includes('busy')) return 'busy';
  return parts.includes('unknown') ? 'unknown' : (parts as number[]).reduce((sum, part) => sum + part, 0);
}

export class ServiceWork {
  private readonly kernel: Kernel;
  private readonly channel: Channel<{ readonly op: 'service-work' }>;

  constructor(kernel: Kernel) {
    this.kernel = kernel;
    this.channel = kernel.control.register<{ readonly op: 'service-work' }>({
      'service-work': { fields: asked, reply: isActivity, handle: () => this.checkHere() },
    });
  }

  async check(nodes: readonly number[]): Promise<Activity> {
    const on = (node: number) => this.channel.call(node, { op: 'service-work' }).catch(() => 'unknown');
    return combine((await Promise.all(nodes.map(on))) as Activity[]);
  }

  /** Whether this node has work that is in no mailbox, such as a task or an ask to another process. */
  get hasOtherWork(): boolean {
    const { events, recovery, departures, nodes } = this.kernel;
    if (events.of('isBusy').some((listener) => listener.isBusy()) || !recovery.isQuiet) return true;
    return Iterator.from(departures.pending.values()).some(({ target }) => nodes.isRemote(target.nodeIndex));
  }

  private async checkHere(): Promise<Activity> {
    const { kernel } = this;
    // The client of a service may send only after some microtasks.
    await new Promise<void>((resolve) => kernel.host.turns.later(resolve));
    if (this.hasOtherWork || this.hasPendingCall() || this.hasBusyActor()) return 'busy';
    const asks = kernel.stats[Stat.Asks] as number;
    return (await kernel.use(LaneBarriers).flush(kernel.nodes.othersUp(), FLUSH_TIME)) ? asks : 'unknown';
  }

  /** A protocol core answers a call long after it has left the mailbox. */
  private hasPendingCall(): boolean {
    const { kernel } = this;
    const isService = (cell: Cell | undefined): boolean => cell !== undefined && (cell.flags & Flag.Ending) === 0;
    return kernel.nodes
      .othersUp()
      .some((node) => kernel.arrivals.openAsksOf(node).some(({ target }) => isService(kernel.exported(target))));
  }

  private hasBusyActor(): boolean {
    const { stats, guests, root } = this.kernel;
    if (stats[Stat.Enqueued] === stats[Stat.Ended]) return false;
    const cells = (guests.toArray() as Cell[]).concat(root.cell ?? []);
    for (const cell of cells) {
      if ((cell.flags & Flag.Ending) === 0 && hasWork(cell, false)) return true;
      for (let child = cell.cold?.children?.first; child !== undefined; child = child.next)
        if (child instanceof Cell) cells.push(child);
    }
    return false;
  }
}
