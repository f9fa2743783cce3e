/**
 * Data of one entity that is too large to rewrite with every save. An attachment is immutable, and each of its parts is a
 * record of its own in the store.
 *
 * The entity's record lists an attachment from before its first part is written until its last part is deleted. After a
 * crash at any point, the next activation can therefore delete the attachments that nothing uses.
 */

import { hash } from 'node:crypto';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import { namespaceOf, qualified } from '../namespaces.ts';
import type { EntityId } from '../store/entity-store.ts';
import { type Extras, escapeId } from './record.ts';

/** The size at which a part ends. */
export const PART_BYTES: Threshold = threshold('entity.attachments.partBytes', 2 ** 20, [256, 4_096]);

/** Returns the function that names the parts of an entity, given its `type/key`. */
export function partIdsOf(entity: string): (id: string, index: number) => EntityId {
  const type = qualified(namespaceOf(entity), '#attachment');
  const owner = hash('sha256', escapeId(entity), 'base64url').slice(0, 22);
  return (id, index) => ({ type, key: `${owner}.${id}.${index}` });
}

/** The parts of one entity's attachments in the store. If a write or a deletion rejects, the entity has lost its shard. */
export interface StoredParts {
  newId(): string;
  read(id: string, index: number): Promise<Uint8Array>;
  write(id: string, index: number, part: Uint8Array): Promise<void>;
  delete(id: string, count: number): Promise<void>;
}

interface Owner {
  save(then?: () => void): void;
  saveLater(): void;
}

interface Attachment {
  readonly count: number;
  /** An `unused` attachment is `deletable` once a save has taken a record that does not use it. */
  phase: 'writing' | 'used' | 'unused' | 'deletable' | 'deleting';
}

export class Attachments {
  private readonly owner: Owner;
  private readonly stored: StoredParts;
  private readonly all = new Map<string, Attachment>();

  constructor(owner: Owner, stored: StoredParts, rows: Extras['attachments'] = []) {
    this.owner = owner;
    this.stored = stored;
    for (const [id, count] of rows) this.all.set(id, { count, phase: 'unused' });
  }

  /** Whether an attachment is being written, or must still be deleted. */
  get isChanging(): boolean {
    return this.all.values().some(({ phase }) => phase !== 'used');
  }

  /** Reads the parts of an attachment that the loaded record uses. */
  async *read(id: string): AsyncIterable<Uint8Array> {
    const attachment = this.all.get(id);
    if (attachment === undefined) throw new Error('Its record is malformed.');
    attachment.phase = 'used';
    for (let index = 0; index < attachment.count; index++) yield await this.stored.read(id, index);
  }

  /** Resolves with the id of a new attachment when it is durable. The caller must `release` it in the end. */
  async write(count: number, partAt: (index: number) => Uint8Array): Promise<string> {
    const id = this.stored.newId();
    const attachment: Attachment = { count, phase: 'writing' };
    this.all.set(id, attachment);
    await new Promise<void>((resolve) => this.owner.save(resolve));
    for (let index = 0; index < count; index++) await this.stored.write(id, index, partAt(index));
    attachment.phase = 'used';
    return id;
  }

  /** Deletes an attachment after the next save. */
  release(id: string): void {
    (this.all.get(id) as Attachment).phase = 'unused';
  }

  writeTo(extras: Extras): void {
    if (this.all.size === 0) return;
    for (const each of this.all.values()) if (each.phase === 'unused') each.phase = 'deletable';
    extras.attachments = Array.from(this.all, ([id, { count }]) => [id, count]);
  }

  onSaved(): void {
    for (const [id, attachment] of this.all) {
      if (attachment.phase !== 'deletable') continue;
      attachment.phase = 'deleting';
      const forget = (): void => {
        this.all.delete(id);
        this.owner.saveLater();
      };
      this.stored.delete(id, attachment.count).then(forget, () => {});
    }
  }
}
