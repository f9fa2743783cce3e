/**
 * The interface between entities and their storage. A store keeps opaque records, and fences writers by shard.
 *
 * Every method rejects with TROUPE_ENTITY_STORE_UNAVAILABLE if the store cannot be reached. Calls may overlap, but the
 * caller must not have two saves of one entity in flight.
 */

/** The number of shards. It is part of the stored format. */
export const SHARDS = 256;
/** The most UTF-16 code units in an entity's key. The name of its type has at most 128. */
export const KEY_LENGTH_MAX = 512;

/** Identifies an entity. Both parts may be any string within the length limits. */
export interface EntityId {
  /** The stable name of the definition. */
  readonly type: string;
  /** The entity's key. */
  readonly key: string;
}

/** A write of one entity's record. */
export interface EntityChange extends EntityId {
  /** The entity's shard. */
  readonly shard: number;
  /** The epoch that the writer got from `claim`. */
  readonly epoch: number;
  /** The new record, or undefined to erase the entity. */
  readonly record: Uint8Array | undefined;
  /** When the entity's next reminder is due, as an integer number of milliseconds since the Unix epoch. */
  readonly dueAt: number | undefined;
}

/** An entity that has a reminder. */
export interface DueEntity extends EntityId {
  /** The `dueAt` of its last save. */
  readonly dueAt: number;
}

/** Durable storage for entities. */
export interface EntityStore {
  /**
   * Takes over shards, and resolves with a new, higher epoch for each, in the same order. From then on, no save with an
   * earlier epoch commits, and `load` sees all that did.
   */
  claim(shards: readonly number[]): Promise<readonly number[]>;
  /** Resolves with the latest epoch of each shard, in the same order. It reflects every claim that has resolved. */
  epochs(shards: readonly number[]): Promise<readonly number[]>;
  /** Resolves with the entities' records in the same order, with undefined for an entity that has none. */
  load(ids: readonly EntityId[]): Promise<readonly (Uint8Array | undefined)[]>;
  /**
   * Writes the changes whose epoch is their shard's latest, each entity at most once. Resolves when they are durable,
   * with the indexes of the other changes, which are fenced off and have no effect.
   *
   * If it rejects, any of the changes may have committed, or may still commit. Claim their shards again before loading.
   */
  save(changes: readonly EntityChange[]): Promise<readonly number[]>;
  /** Resolves with up to `limit` entities of these shards whose `dueAt` is at most `until`, earliest first. */
  due(shards: readonly number[], until: number, limit: number): Promise<readonly DueEntity[]>;
  /** Resolves with up to `limit` keys of a type that sort after `after`, in the order of their UTF-16 code units. */
  keys(type: string, after: string | undefined, limit: number): Promise<readonly string[]>;
  /** Releases the store's connections and files. */
  close(): Promise<void>;
}
