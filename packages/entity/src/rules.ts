/** The decisions on which the guarantees of entities rest. Each injected bug of the simulation replaces one. */

export interface Rules {
  /** Whether a store accepts a change that was made under `epoch`. */
  acceptsEpoch(epoch: number, latest: number): boolean;
  /** The text under which the embedded store keeps an entity's type and key. Different keys must stay different. */
  storedId(typeAndKey: string): string;
  /** The amount added to the collection numbers of a backup that is merged into a table, given the table's latest. */
  collectionOffset(latest: number): number;
  /** Whether a store empties an entity's collection before it writes a change. */
  clearsItems(change: { readonly record: unknown; readonly clearItems?: boolean | undefined }): boolean;
  /** Whether the replies and sends of a handler must wait for the store. */
  holdsOutput(isUnsaved: boolean): boolean;
  /** Whether a reply that saves nothing must wait until the store has confirmed its shard's epoch. */
  confirmsEpoch(isExclusive: boolean): boolean;
  /** Whether each save makes the store compare the record that it replaces. */
  checksRevision(isExclusive: boolean): boolean;
  /** The handler that a tell commits with, given the one that it names and the one in its async context. */
  ownerOfTell<Handler>(named: Handler, ambient: Handler | undefined): Handler;
  /** Whether a node gives up a shard after a save has failed. The save may or may not commit. */
  losesShardAfterFailedSave(): boolean;
  /** The wall-clock time by which the reminders of a shard must be read from the store, after a claim. */
  scanAfterClaim(): number;
  /** Whether a reliable message has been applied, given the last sequence number that was applied from its sender. */
  isDuplicate(sequence: number, last: number): boolean;
  /** Whether a migrated state is saved before a handler runs, where the defaults ask for that. */
  savesMigration(): boolean;
  /** The first key of the items that remain to be migrated, given the last one that has been. */
  resumesMigrationAt(converted: string): string;
}

/** The rules that ship. */
export const RULES: Rules = {
  acceptsEpoch: (epoch, latest) => epoch === latest,
  storedId: (typeAndKey) => typeAndKey,
  collectionOffset: (latest) => latest,
  clearsItems: ({ record, clearItems }) => record === undefined || clearItems === true,
  holdsOutput: (isUnsaved) => isUnsaved,
  confirmsEpoch: (isExclusive) => !isExclusive,
  checksRevision: (isExclusive) => !isExclusive,
  ownerOfTell: (named) => named,
  losesShardAfterFailedSave: () => true,
  scanAfterClaim: () => 0,
  isDuplicate: (sequence, last) => sequence <= last,
  savesMigration: () => true,
  resumesMigrationAt: (converted) => `${converted}\0`,
};
