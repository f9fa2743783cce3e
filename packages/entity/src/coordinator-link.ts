/** Connects the coordinator, which is not part of any actor's state, to its actor and to the nodes of its process. */

import type { Context } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import type { PeerProtocol } from './actors.ts';
import { notStarted } from './errors.ts';
import type { CoordinatorMessage, Description, Lease, NodeLoad, RouteTable } from './protocol.ts';
import type { EntityChange, EntityId, EntityStore } from './store/entity-store.ts';

/** The reply to a load ends after about this many bytes, so that it fits in a message. */
const LOAD_BYTES = 2 ** 22;

export interface Coordinating extends PeerProtocol {
  readonly store: EntityStore;
  /** Receives the context of the actor that is the parent of the hosts. */
  adopt(ctx: Context): void;
  routes(): RouteTable;
  /** Returns undefined once the entities have stopped. */
  describe(): Description | undefined;
  nodeLoads(timeout: number | undefined): Promise<ReadonlyMap<string, NodeLoad | Error>>;
  save(changes: readonly EntityChange[]): Promise<readonly number[]>;
  onLost(leases: readonly Lease[]): void;
  stop(): Promise<void>;
}

/** It outlives a coordinator that has stopped, so that `start` can be called again. */
export class CoordinatorLink {
  /** Whether the entities are starting or running. */
  isUsed = false;
  coordinator: Coordinating | undefined = undefined;

  constructor(kernel: BareKernel) {
    const list = Array.isArray;
    kernel.control.register<CoordinatorMessage>({
      'entity-describe': { fields: [], handle: () => this.coordinator?.describe() },
      'entity-status': { fields: [], handle: (_from, { timeout }) => this.started.nodeLoads(timeout) },
      'entity-keys': {
        fields: [],
        handle: (_from, { type, after, limit }) => this.started.store.keys(type, after, limit),
      },
      'entity-routes': { fields: [], handle: () => this.started.routes() },
      'entity-load': { fields: [['ids', list]], handle: (_from, { ids }) => this.load(ids) },
      'entity-save': { fields: [['changes', list]], handle: (_from, { changes }) => this.started.save(changes) },
      'entity-epochs': { fields: [['shards', list]], handle: (_from, { shards }) => this.started.store.epochs(shards) },
      'entity-lost': { fields: [['leases', list]], handle: (_from, { leases }) => this.started.onLost(leases) },
    });
  }

  /** @throws TROUPE_ENTITY_NOT_STARTED */
  get started(): Coordinating {
    if (this.coordinator === undefined) throw notStarted();
    return this.coordinator;
  }

  private async load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]> {
    const records = await this.started.store.load(ids);
    let count = 0;
    for (let bytes = 0; count < records.length && bytes < LOAD_BYTES; count++) bytes += records[count]?.length ?? 0;
    return records.slice(0, count);
  }
}
