import type { Cluster } from '../cluster/cluster.ts';
import type { Counters } from '../kernel/stats.ts';
import type { NodeThreads } from '../scaling/scaling.ts';

/** The operations that a `System` needs from the host that runs its nodes. */
export interface SystemHost {
  /** Shuts down all other nodes. Resolves when their threads, handles and timers are gone. */
  close(): Promise<void>;
  /** Sets whether the system keeps the process alive. */
  setRef(isRef: boolean): void;
  /** Returns the counters of the other nodes, by node name. */
  counters(): ReadonlyMap<string, Counters>;
  /** In a cluster: resolves with whether other processes have acknowledged all messages within `timeout` milliseconds. */
  flush?(timeout: number): Promise<boolean>;
  /** In a cluster, after `close`: the numbers of tells that never left this process, with the nodes that they were for. */
  unsentTells?(): readonly (readonly [node: string, count: number])[];
  /** Terminates a node's thread, as a crash would. */
  kill(node: string, orderedBy: string): Promise<void>;
  /** Set if the host can add and remove nodes. */
  readonly threads?: NodeThreads;
  /** Set if the process is part of a cluster. */
  readonly cluster?: Cluster;
}
