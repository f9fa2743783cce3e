/** Stubs for hosts that have only one node. */

import { actorError } from '../errors.ts';
import type { Transport } from '../host/host.ts';

/** The transport of a single-node system. Sending a frame throws. */
export const nowhere: Transport = {
  send: (node) => {
    throw new RangeError(`Cannot send a frame to node ${node}: this system has only one node.`);
  },
  flush: () => {},
  hasRoom: () => true,
  onRoom: (_node, resume) => resume(),
};

/** The `SystemHost.kill` of a single-node system. @throws (rejects) TROUPE_NODE_UNKNOWN */
export async function killNone(node: string): Promise<never> {
  throw actorError('TROUPE_NODE_UNKNOWN', `Cannot kill node '${node}': this system has no worker nodes.`);
}
