/** The interface between the threads of a system and the network that connects it to other processes. */

import type { Kernel } from '../api/kernel.ts';
import type { Transport } from '../host.ts';
import type { SystemHost } from '../system.ts';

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
