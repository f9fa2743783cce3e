/**
 * The index of a service's entities by a label, such as the status of a run. An entity has one row of the type
 * `type#label`, with its own key and shard. The row is written in the entity's batch, but not atomically with its record,
 * so readers check the record.
 */

import type { EntityChange } from '../store/entity-store.ts';

/** The version of the format. */
const ROW = Uint8Array.of(1);

export const indexType = (type: string, label: string): string => `${type}#${label}`;

export class IndexRow {
  label: string | undefined = undefined;
  private stored: string | undefined = undefined;
  /** The first save of an activation always writes the row, in case a failed batch has deleted it. */
  private isWritten = false;

  onLoaded(): void {
    this.stored = this.label;
  }

  /** Returns the writes that go with an entity's change. The old row is deleted last. */
  around(change: EntityChange): EntityChange[] {
    const { label, stored, isWritten } = this;
    const { type, key, shard, epoch } = change;
    const row = (of: string | undefined, record?: Uint8Array): EntityChange[] =>
      of === undefined ? [] : [{ type: indexType(type, of), key, shard, epoch, record, dueAt: undefined }];
    this.stored = label;
    this.isWritten = true;
    if (label === stored) return isWritten ? [change] : [...row(label, ROW), change];
    return [...row(label, ROW), change, ...row(stored)];
  }
}
