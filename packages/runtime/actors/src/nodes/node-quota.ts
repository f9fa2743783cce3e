/**
 * Limits the names, offers, watches, monitors and links that another node can create in this node's tables, so that a
 * faulty node cannot exhaust this node's memory.
 */

import { nodeBusy } from '../errors.ts';
import type { Kernel } from '../kernel/kernel.ts';

/** The limit for each kind of entry and each other node. */
const QUOTA = 262_144;

type QuotaKernel = Pick<Kernel, 'index' | 'name' | 'nodeName'>;

export class NodeQuota {
  private readonly kernel: QuotaKernel;
  private readonly what: string;
  private readonly max: number;
  private readonly counts: number[] = [];

  constructor(kernel: QuotaKernel, what: string, max: number = QUOTA) {
    this.kernel = kernel;
    this.what = what;
    this.max = max;
  }

  /** Counts an entry. This node's own entries are not counted. @throws TROUPE_NODE_BUSY */
  take(node: number): void {
    const { kernel, what, max } = this;
    if (node === kernel.index) return;
    const count = this.counts[node] ?? 0;
    if (count >= max) throw nodeBusy(kernel.name, `at most ${max} ${what} from ${kernel.nodeName(node)}`);
    this.counts[node] = count + 1;
  }

  /**
   * Counts an entry without checking the limit. Used for entries that this node creates and later releases with `give`.
   */
  add(node: number): void {
    this.counts[node] = (this.counts[node] ?? 0) + 1;
  }

  give(node: number): void {
    const count = this.counts[node] ?? 0;
    if (count > 0) this.counts[node] = count - 1;
  }

  /** Resets the count of a node that has exited. */
  clear(node: number): void {
    this.counts[node] = 0;
  }
}
