/** What a kernel knows about the nodes of other processes. */

import type { AnyDefinition } from '../definition/definition-type.ts';

/**
 * The nodes of other processes, available as `kernel.nodes.remote` in a cluster. Each has an index from `REMOTE_FIRST`,
 * which is the same on all threads of this process. A node counts as up until its first connection fails.
 */
export interface RemoteNodes {
  /** The name of this process. */
  readonly process: string;
  /** @internal The lowest feature level among the processes of the cluster. Use `clusterSupports`. */
  readonly featureLevel?: number;
  /** Returns a node's name, such as `b/n1`, or undefined if no node of another process has this index. */
  nameOf(index: number): string | undefined;
  /** Returns the name of the process that a node belongs to. For a local node, that is this process. */
  processOf(index: number): string;
  /** Implements `Cluster.allow` on any node. */
  allow(definition: AnyDefinition, name?: string): Promise<void>;
}
