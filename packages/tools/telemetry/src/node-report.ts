/** The measurements that a node sends to the main node. They are plain data. */

import type { BareKernel, Cell } from '@troupe/actors/host';

/** The upper bounds of the handler duration histogram, in seconds. */
export const BUCKETS: readonly number[] = [
  0.00001, 0.0001, 0.0005, 0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** The calls of one handler on one node. */
export interface HandlerReport {
  readonly definition: string;
  readonly handler: string;
  errors: number;
  seconds: number;
  /** The number of calls in each bucket alone. The last element counts those above all bounds. */
  readonly buckets: number[];
}

/** The actors of one definition on one node. */
export interface MailboxReport {
  readonly definition: string;
  actors: number;
  depth: number;
  depthMax: number;
}

export interface NodeReport {
  readonly handlers: readonly HandlerReport[];
  readonly mailboxes: readonly MailboxReport[];
}

export function emptyHandlerReport(definition: string, handler: string): HandlerReport {
  return { definition, handler, errors: 0, seconds: 0, buckets: new Array<number>(BUCKETS.length + 1).fill(0) };
}

export function recordCall(report: HandlerReport, seconds: number, hasFailed: boolean): void {
  let bucket = 0;
  while (bucket < BUCKETS.length && seconds > (BUCKETS[bucket] as number)) bucket++;
  (report.buckets[bucket] as number)++;
  report.seconds += seconds;
  if (hasFailed) report.errors++;
}

/** Adds up the reports that have the same definition and handler names. */
export function mergeHandlers(reports: readonly HandlerReport[]): HandlerReport[] {
  const groups = Map.groupBy(reports, ({ definition, handler }) => JSON.stringify([definition, handler]));
  return [...groups.values()].map((group) => {
    const [{ definition, handler }] = group as [HandlerReport];
    const total = emptyHandlerReport(definition, handler);
    for (const { errors, seconds, buckets } of group) {
      total.errors += errors;
      total.seconds += seconds;
      for (const [index, count] of buckets.entries()) (total.buckets[index] as number) += count;
    }
    return total;
  });
}

/** Visits every actor on a node. This takes linear time, but adds no cost to sending a message. */
export function readMailboxes(kernel: BareKernel, isCounted: (cell: Cell) => boolean): MailboxReport[] {
  const reports = new Map<string, MailboxReport>();
  const lists = [kernel.guests, kernel.root.cell?.cold?.children];
  while (lists.length > 0) {
    for (let child = lists.pop()?.first; child !== undefined; child = child.next) {
      const { cell } = child.ref;
      // The child runs on another node.
      if (cell === undefined) continue;
      if (cell.cold?.children !== undefined) lists.push(cell.cold.children);
      if (!isCounted(cell)) continue;
      const definition = cell.type.name;
      const report = reports.getOrInsertComputed(definition, () => ({ definition, actors: 0, depth: 0, depthMax: 0 }));
      report.actors++;
      report.depth += cell.load;
      report.depthMax = Math.max(report.depthMax, cell.load);
    }
  }
  return [...reports.values()];
}
