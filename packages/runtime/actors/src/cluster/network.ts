/** The interface between the threads of a system and the network that connects it to other processes. */

import type { Host, Kernel } from '../api/kernel.ts';
import type { Transport } from '../host/host.ts';
import type { SystemHost } from '../system/system-host.ts';
import type { Broker } from './broker.ts';

/** Connects one node to the nodes of other processes. For use by hosts. */
export interface NodeNetwork {
  /** Wraps the node's transport, so that frames for other processes go to the network. */
  over(transport: Transport): Transport;
  /** Called once, before the kernel handles its first frame. */
  attach(kernel: Kernel): void;
}

/** The network of the main node, which also configures the worker nodes. For use by hosts. */
export interface SystemNetwork extends NodeNetwork {
  /** Returns the setup of a worker node that is about to start or restart. */
  workerSetup(): NetworkSetup;
  /** Creates the network of a worker node that runs on the calling thread, as simulated nodes do. */
  workerInThread(life: number): NodeNetwork;
  /** Wraps the system's host, so that the process leaves the cluster when the system stops. */
  around(host: SystemHost): SystemHost;
}

/** Plain data from which a worker thread creates its `NodeNetwork`. For use by hosts. */
export interface NetworkSetup {
  /** The URL of a module that implements `NetworkModule`. */
  readonly module: string;
  /** The argument of its `workerNetwork`. */
  readonly data: unknown;
}

/** The exports of the module that a `NetworkSetup` names. For use by hosts. */
export interface NetworkModule {
  /** Creates the network of a worker node. `life` is the node's incarnation number. */
  workerNetwork(data: unknown, life: number): NodeNetwork;
}

/** The value of the `cluster` option of `createSystem`. Create one with `troupe/postgres` or `troupe/nats`. */
export interface ClusterOption {
  /**
   * Connects to the broker, before the system starts. For use by `createSystem`.
   *
   * @param broker The main node's `Host.broker`, if it has one.
   * @internal
   */
  connect(definitions: ClusterDefinitions | undefined, load: Host['load'], broker?: Broker): Promise<ClusterConnection>;
}

/**
 * The definitions and topics that other processes may reach: a list, an object such as a module namespace, or the URL
 * of a module that exports them.
 */
export type ClusterDefinitions = URL | readonly object[] | Readonly<Record<string, unknown>>;

/** The network of a system that is starting. For use by `createSystem`. */
export interface ClusterConnection extends SystemNetwork {
  /** Joins the cluster, after the system's nodes have started. */
  join(): Promise<void>;
  /** Closes the connection if the system could not start. */
  abort(): Promise<void>;
}
