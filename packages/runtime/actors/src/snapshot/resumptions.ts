/**
 * Detects suspended handlers that resume before a snapshot has copied their actor.
 *
 * The runtime calls `Cell.record` before it delivers a reply or ends a sleep, so an actor that waits for one of those
 * need not be copied at the instant. Any other promise can resume a handler without notice, but the host reports it
 * afterwards. The snapshot attempt is then aborted.
 */

import { type Cell, Flag } from '../cell/cell.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { Snapshots } from './snapshots.ts';

/** Whether the handler is waiting for an ask or a sleep, possibly among other things. */
export function waitsForRuntime(cell: Cell): boolean {
  const { ctx, kernel } = cell;
  return ctx?.suspended?.isCarried === true && (ctx.sleeps > 0 || kernel.probes.openAsks(cell).length > 0);
}

export class Resumptions {
  private readonly kernel: Kernel;
  private readonly unwatch: () => void;

  /**
   * @param bit the mark of the actors that have not been copied
   * @param onEarly called for an actor that resumed before it was copied
   */
  constructor(kernel: Kernel, bit: number, onEarly: (cell: Cell) => void) {
    this.kernel = kernel;
    const marked = (): Cell | undefined => {
      const cell = this.running;
      return cell === undefined || (cell.marks & bit) === 0 ? undefined : cell;
    };
    const begins = (): void => {
      const cell = marked();
      if (cell !== undefined) kernel.use(Snapshots).recordBefore(cell);
    };
    const ran = (): void => {
      const cell = marked();
      if (cell !== undefined) onEarly(cell);
    };
    this.unwatch = kernel.host.scope.watch(begins, ran);
  }

  /** The suspended actor whose code is running or about to run. */
  get running(): Cell | undefined {
    const run = this.kernel.current.run();
    // Work left running by a finished handler does not count.
    if (run === undefined || run.of.revoked || !run.isAwaited) return undefined;
    return (run.of.cell.flags & Flag.Suspended) === 0 ? undefined : run.of.cell;
  }

  end(): void {
    this.unwatch();
  }
}
