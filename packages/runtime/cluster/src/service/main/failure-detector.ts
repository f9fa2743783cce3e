/** Implements `system.cluster.detector`. Its checks start when it is first watched. */

import type { AnyRef, BrokerConnection, FailureDetector, Kernel, ProcessState } from '@troupe/actors';
import { mustBeRef } from '@troupe/actors/host';
import type { Heartbeat } from '../../core/membership.ts';
import type { Fields } from '../broker/records.ts';
import type { ClusterNode } from '../node/cluster-node.ts';
import { ClusterTimers } from '../node/cluster-timers.ts';
import { incarnationOf } from '../node/node-table.ts';
import type { Settings } from '../settings.ts';
import { ProcessDetector } from './process-detector.ts';
import { WORKER_CHECKS, WorkerConnections } from './worker-connections.ts';

export class BrokerFailureDetector implements FailureDetector {
  readonly processes: ProcessDetector;
  private readonly workers: WorkerConnections;
  private readonly kernel: Kernel;
  private readonly node: ClusterNode;
  private readonly settings: Settings;
  private readonly listeners = new Set<() => void>();
  private isStarted = false;

  /** @param absent Tells the other processes that the broker reports an incarnation as absent. */
  constructor(
    kernel: Kernel,
    node: ClusterNode,
    connection: BrokerConnection,
    settings: Settings,
    absent: (incarnation: string) => void,
  ) {
    this.kernel = kernel;
    this.node = node;
    this.settings = settings;
    const onChange = (): void => {
      for (const listener of [...this.listeners]) listener();
    };
    this.processes = new ProcessDetector(connection, settings, kernel.use(ClusterTimers), {
      changed: onChange,
      absent,
    });
    this.workers = new WorkerConnections(kernel, node, onChange);
  }

  /** Handles the heartbeat of a peer. The optional fields of its record have not been validated. */
  onHeartbeat(heartbeat: Heartbeat, { topology, absent }: Fields): void {
    this.processes.onHeartbeat(heartbeat, topology);
    if (typeof absent === 'string' && this.listeners.size > 0) this.processes.suspect(absent, true);
  }

  stateOf(ref: AnyRef): ProcessState {
    const incarnation = this.incarnationOf(ref);
    return incarnation === undefined ? 'present' : this.processes.stateOf(incarnation);
  }

  suspect(ref: AnyRef): void {
    const incarnation = this.incarnationOf(ref);
    if (incarnation !== undefined) this.processes.suspect(incarnation);
  }

  hasExited(process: string): Promise<boolean> {
    return this.processes.hasExited(process);
  }

  isReachable(node: number): boolean {
    return this.workers.isReachable(node);
  }

  watch(listener: () => void): () => void {
    const { listeners, processes, workers } = this;
    const watcher = this.kernel.current.outside<void>(listener);
    listeners.add(watcher);
    if (!this.isStarted) {
      this.isStarted = true;
      const timers = this.kernel.use(ClusterTimers);
      timers.every(processes.interval, () => listeners.size > 0 && processes.check());
      timers.every(this.settings.peerTimeout / WORKER_CHECKS, () => listeners.size > 0 && workers.check());
      workers.check();
    }
    return () => void listeners.delete(watcher);
  }

  /** Returns undefined for an actor of this process. */
  private incarnationOf(ref: AnyRef): string | undefined {
    const id = this.node.table.at(mustBeRef(ref, this.kernel).nodeIndex)?.id;
    return id && incarnationOf(id);
  }
}
