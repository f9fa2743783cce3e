/** The messages between callers, the nodes that host entities, and each process's coordinator. */

import type { Ref } from '@troupe/actors';
import type { EntityChange, EntityId } from './store/entity-store.ts';

/** A message for an entity. The host accepts it only while it serves the shard with this epoch. */
export type Call = readonly [
  epoch: number,
  type: string,
  key: string,
  /** The handler, or null to run the reminders that are due. */
  kind: string | null,
  payload: unknown,
  requestId: string | undefined,
];

/** `Moved` means that the handler has not run and never will here, so the call can be sent again. */
export const Outcome = { Value: 0, Error: 1, Moved: 2 } as const;
export type Answer = readonly [outcome: (typeof Outcome)[keyof typeof Outcome], value?: unknown];

/** The actor through which a node receives calls, from any thread or process. */
export type HostRef = Ref<{
  call(call: Call): Answer;
  /** Reads from a stream. The answer's value is an `IteratorResult`. */
  next(stream: number): Answer;
  close(stream: number): void;
}>;

export type Lease = readonly [shard: number, epoch: number];

/** The shards that one node serves. */
export interface HostShards {
  readonly host: HostRef;
  readonly leases: readonly Lease[];
}

/** All owners that a coordinator knows. `failure` is set while shards cannot get an owner. */
export interface RouteTable {
  readonly hosts: readonly HostShards[];
  readonly failure?: unknown;
}

/** From any node of a process to its main node. */
export type CoordinatorMessage =
  | { readonly op: 'entity-describe' }
  | { readonly op: 'entity-status'; readonly timeout: number | undefined }
  | { readonly op: 'entity-keys'; readonly type: string; readonly after: string | undefined; readonly limit: number }
  | { readonly op: 'entity-routes' }
  /** Answered with the records of the first ids, at least one. */
  | { readonly op: 'entity-load'; readonly ids: readonly EntityId[] }
  | { readonly op: 'entity-save'; readonly changes: readonly EntityChange[] }
  | { readonly op: 'entity-epochs'; readonly shards: readonly number[] }
  /** The node has stopped serving these shards, because a save failed or was fenced off. */
  | { readonly op: 'entity-lost'; readonly leases: readonly Lease[] };

/** From the main node to a node that hosts entities. */
export type HostMessage =
  | { readonly op: 'entity-assign'; readonly leases: readonly Lease[] }
  /** Answered with the leases that the node has released, at least one, when their calls are answered. */
  | { readonly op: 'entity-release'; readonly leases: readonly Lease[]; readonly timeout: number }
  /** Answered when the node has fetched the routes, and has no call in flight to a former owner. */
  | { readonly op: 'entity-reroute' }
  /** The system is stopping, and must not wait for the streams that this node reads. */
  | { readonly op: 'entity-end-streams' };

/** What the entity service of a process runs. */
export interface Description {
  readonly name: string;
  readonly definitions: readonly { readonly url: string; readonly name: string }[];
}

/** The status of one node's entities. */
export interface NodeLoad {
  /** The number of entities in memory. */
  readonly active: number;
  /** The number of shards that the node serves. */
  readonly shards: number;
}
