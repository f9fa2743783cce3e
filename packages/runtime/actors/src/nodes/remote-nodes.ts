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
  /** @internal Set if this process takes part in cluster snapshots. */
  readonly snapshots?: ClusterSnapshots | undefined;
  /** @internal Returns the local definition that has this name in the cluster. */
  definitionNamed?(
    name: string,
  ): { readonly key: string; readonly kinds: readonly string[]; readonly streams: readonly number[] } | undefined;
  /** Returns a node's name, such as `b/n1`, or undefined if no node of another process has this index. */
  nameOf(index: number): string | undefined;
  /** Returns the name of the process that a node belongs to. For a local node, that is this process. */
  processOf(index: number): string;
  /** Implements `Cluster.allow` on any node. */
  allow(definition: AnyDefinition, name?: string): Promise<void>;
}

/** What a snapshot needs from the cluster. @internal */
export interface ClusterSnapshots {
  /** The incarnation of this process. */
  readonly incarnation: string;
  /** Asks the named processes, or all, for their nodes. This process is always included. */
  enlist(processes: true | readonly string[]): Promise<Enlistment>;
}

/** The participants of a cluster snapshot. @internal */
export interface Enlistment {
  /** The indexes of their nodes, ordered by process. */
  readonly nodes: readonly number[];
  /** The processes that did not answer. */
  readonly unreachable: readonly string[];
  /** The named processes that are not in the cluster, or have not opted in. */
  readonly absent: readonly string[];
}
