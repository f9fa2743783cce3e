/**
 * Numbers the nodes in the records of a snapshot. Within one process, a node's number is its index. Indexes differ
 * between processes, so a cluster snapshot uses the positions in its marker.
 *
 * A node without a number is external: it takes no part in the snapshot, and records name it `process/node`.
 */

import type { Kernel } from '../kernel/kernel.ts';
import type { Marker } from './snapshot-control.ts';

export class NodeNumbers {
  readonly count: number;
  private readonly positions: ReadonlyMap<number, number> | undefined;

  constructor(kernel: Kernel, marker?: Marker) {
    this.positions = marker?.isCluster ? new Map(marker.nodes.map((node, at) => [node, at])) : undefined;
    this.count = this.positions?.size ?? kernel.nodes.count;
  }

  of(node: number): number | undefined {
    if (this.positions !== undefined) return this.positions.get(node);
    return node < this.count ? node : undefined;
  }
}

/** Returns a node's name in the cluster, `process/node`, even if it belongs to this process. */
export const qualifiedName = ({ nodes }: Kernel, node: number): string =>
  nodes.isRemote(node) ? nodes.nameOf(node) : `${nodes.remote?.process}/${nodes.nameOf(node)}`;

export const isExternal = (node: unknown): node is string => typeof node === 'string' && node.includes('/');

/** A node's name has up to 64 characters. This leaves space for a suffix that makes it unique. */
const NAME_LENGTH_MAX = 58;

/** Names the nodes of a cluster snapshot `process.node`, in a form that the threads of one system can have. */
export function clusterNames(kernel: Kernel, nodes: readonly number[]): string[] {
  const names = new Set<string>();
  for (const node of nodes) {
    const base = qualifiedName(kernel, node)
      .replace(/[^\w-]/g, '.')
      .slice(-NAME_LENGTH_MAX);
    let name = base;
    for (let suffix = 2; names.has(name); suffix++) name = `${base}-${suffix}`;
    names.add(name);
  }
  return [...names];
}
