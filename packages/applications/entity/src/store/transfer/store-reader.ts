/** A store as it was at one moment. Reading it claims no shard and runs none of the application's code. */

import type { OfflineHost } from '@troupe/service-kit/internal';
import type { ServiceKind } from '../../namespaces.ts';
import type { EntityId, Item } from '../entity-store.ts';
import type { RowPages } from './rows.ts';

/** What reading a store needs from a host. */
export type TransferHost = OfflineHost & { nextTurn(): Promise<void> };

/** The contents of a store or a backup. Keys are in the order of their UTF-16 code units. */
export interface StoreReader extends AsyncDisposable {
  /** The service that owns the data. */
  readonly kind: ServiceKind;
  /** Resolves with the types that have records, except those of attachments, indexes and the store itself. */
  types(): Promise<string[]>;
  records(type: string, prefix?: string): AsyncIterable<readonly [key: string, record: Uint8Array]>;
  record(id: EntityId): Promise<Uint8Array | undefined>;
  items(id: EntityId, prefix?: string): AsyncIterable<Item>;
  item(id: EntityId, key: string): Promise<Uint8Array | undefined>;
  /** Resolves with the epoch of each shard. */
  epochs(): Promise<number[]>;
  /** Yields all data, for a backup or another store. */
  rows(): RowPages;
}

export const isEntityType = (type: string): boolean => !type.includes('#') && !type.startsWith('troupe:');
