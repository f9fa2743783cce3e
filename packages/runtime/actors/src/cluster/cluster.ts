/** The application's view of the cluster that a system has joined. `@troupe/cluster` implements it. */

import type { AnyDefinition } from '../api/definition.ts';
import type { Subscription, SubscriptionOptions } from '../observers/subscription.ts';
import type { AnyRef } from '../send/ref.ts';
import type { FailureDetector } from './failure-detector.ts';

/** A `host` takes a share of the shards of entities, queues and workflows. A `client` only calls them. */
export type ClusterRole = 'host' | 'client';

/** One process in a cluster. */
export interface ClusterMember {
  /** The name of the process, which is unique in a view. */
  readonly process: string;
  /** A random id that changes whenever the process restarts. */
  readonly incarnation: string;
  /** The application version that the process announced. */
  readonly version: string;
  /** The names of the nodes that it started with, beginning with `main`. */
  readonly nodes: readonly string[];
}

/** The members of a cluster at one time. Views with the same number have the same members in every process. */
export interface ClusterView {
  /** Increases with every change. It is 0 until the process has read a view. */
  readonly number: number;
  /** The members, sorted by process name. */
  readonly members: readonly ClusterMember[];
}

/** Values that describe the state of a group member, such as its role. */
export type GroupStatus = Readonly<Record<string, string | number | boolean>>;

/** A protocol group that `troupe cluster status` shows for this process. */
export interface GroupAnnouncement {
  /** The protocol, such as `raft`. */
  readonly protocol: string;
  /** The name of the group. */
  readonly name: string;
  /** The id of the member that runs in this process. */
  readonly member?: string;
  /** Returns the member's current state. It is called for each status request. */
  readonly status?: () => GroupStatus | Promise<GroupStatus>;
}

/**
 * The cluster that a system has joined, available as `system.cluster`.
 *
 * @example
 * ```ts
 * system.cluster?.watch(({ number, members }) => console.log(number, members.map((member) => member.process)));
 * ```
 */
export interface Cluster {
  /** The name of the cluster. */
  readonly name: string;
  /** The name of this process. */
  readonly process: string;
  /** Whether this process hosts shards. */
  readonly role: ClusterRole;
  /** The latest view that this process has read. */
  readonly view: ClusterView;
  /** Reports failed processes sooner than the view, and without the view log. For use by services. */
  readonly detector: FailureDetector;
  /** Calls a listener with the current view, and again after each change. Views that change quickly may be skipped. */
  watch(listener: (view: ClusterView) => void, options?: SubscriptionOptions): Subscription;
  /** Returns the name of the process that an actor runs in. */
  processOf(ref: AnyRef): string;
  /**
   * Lets other processes reach the actors of a definition, as if it were listed in `definitions`. Resolves when all
   * nodes of this process have applied the change.
   *
   * @param name Identifies the definition in the cluster. Defaults to the name given to `defineActor`.
   * @throws (rejects) TROUPE_OPTION_INVALID if another definition has this name.
   */
  allow(definition: AnyDefinition, name?: string): Promise<void>;
  /** Lists a protocol group in `troupe cluster status` until the subscription is cancelled. */
  announce(group: GroupAnnouncement): Subscription;
}
