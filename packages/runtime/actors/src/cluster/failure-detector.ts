/** What a process can tell about the other processes without a view. `@troupe/cluster` implements it. */

import type { AnyRef } from '../send/ref.ts';

/**
 * The state of one incarnation of another process. For use by services.
 *
 * - `present`: nothing shows that it has failed. An outage of this process's own connection shows nothing.
 * - `unresponsive`: it has missed its heartbeats for `evictAfter`, while this process was connected to the broker. It may
 *   be running behind a partition between the broker's servers.
 * - `gone`: it has left, it has been replaced, or the broker reports that it has no connection.
 */
export type ProcessState = 'present' | 'unresponsive' | 'gone';

/**
 * The failure detector of the main node. It needs no JetStream, and it works only while it is watched. It can be wrong,
 * so the work of a process that it reports must be fenced. For use by services.
 */
export interface FailureDetector {
  /** Returns the state of the process of a remote actor. A process is present again with its next heartbeat. */
  stateOf(ref: AnyRef): ProcessState;
  /** Asks the broker about the process of a remote actor now, instead of after a missed heartbeat. */
  suspect(ref: AnyRef): void;
  /** @internal Resolves with whether the process with this name has been without a connection for about two seconds. */
  hasExited(name: string): Promise<boolean>;
  /** Returns false if a worker node of this process cannot connect to the broker, although the main node can. */
  isReachable(node: number): boolean;
  /** Calls a listener whenever a result of `stateOf` or `isReachable` changes. @returns a function that ends the calls */
  watch(listener: () => void): () => void;
}
