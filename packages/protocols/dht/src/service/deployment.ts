/** The part of a store's control plane that depends on whether its members are threads or processes. */
import type { System } from '@troupe/actors';
import type { Ring, RingCommand } from '../index.ts';
import type { Reconciled } from './control-group.ts';
import type { MemberActors } from './member-actors.ts';
import type { MemberPhases } from './member-phases.ts';
import type { StoreSettings } from './options.ts';
import type { ProcessVoters } from './process-voters.ts';
import type { ReconcileLoop } from './reconcile-loop.ts';
import type { StoreDirectory } from './store-directory.ts';

export interface Deployment {
  readonly isOnThreads: boolean;
  /** The store's Raft group. `voters` is absent if the controller manages every voter itself. */
  readonly group: {
    readonly voters?: ProcessVoters | undefined;
    submit(command: RingCommand): Promise<Ring>;
    close(): Promise<void>;
  };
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

/** The controller, as its deployment sees it. */
export interface DeploymentOwner {
  readonly system: System;
  readonly settings: StoreSettings;
  readonly files: StoreDirectory | undefined;
  readonly members: MemberActors;
  readonly phases: MemberPhases;
  readonly reconciler: ReconcileLoop;
  /** The node of each local member. */
  readonly nodes: Map<string, string>;
  readonly ring: Ring;
  readonly isServing: boolean;
  /** Replaces the ring during the start, without announcing it. */
  startFrom(ring: Ring): void;
  /** @param restarted whether the members have run before */
  startMembers(nodes: ReadonlyMap<string, string>, restarted: boolean): Promise<void>;
  /** Announces a committed ring, if it is newer than the current one. */
  adopt(ring: Ring): void;
  onClose(unsubscribe: () => void): void;
}
