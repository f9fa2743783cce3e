/** The part of a store's control plane that depends on whether its members are threads or processes. */
import type { Ring } from '../index.ts';
import type { Reconciled, StoreGroup } from './control-group.ts';
import type { ProcessVoters } from './process-voters.ts';

export interface Deployment {
  readonly isOnThreads: boolean;
  /** The store's Raft group. `voters` is absent if the controller manages every voter itself. */
  readonly group: StoreGroup & { readonly voters?: ProcessVoters | undefined };
  /** Starts the Raft group and the local members. */
  start(): Promise<void>;
  /** Called once clients can attach. */
  beginReconciling(isReopened: boolean): Promise<void>;
  reconcile(): Promise<Reconciled>;
  /** @throws if this controller cannot start the member on the node */
  checkJoin(id: string, node: string): void;
  /** Called before the proposal of a leaving member commits. */
  prepareLeave(id: string): Promise<void>;
  /** Whether to stop a member that the ring no longer lists. */
  shouldRetire(id: string, former: Ring): boolean;
}
