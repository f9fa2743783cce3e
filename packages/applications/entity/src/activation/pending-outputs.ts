import { assert } from '@troupe/protocol';
import type { Output } from '../delivery/work.ts';

/** No further handler starts while this many published bytes wait for the next save. */
const PUBLISHED_BYTES_MAX = 2 ** 22;

/** The replies and sends of one entity that wait for a save. */
export class PendingOutputs {
  /** The size of the payloads that the unsaved outputs publish. */
  publishedBytes = 0;
  private unsaved: Output[] = [];
  /** The outputs of the batch in flight. */
  private saving: readonly Output[] | undefined = undefined;

  get isCongested(): boolean {
    return this.publishedBytes >= PUBLISHED_BYTES_MAX;
  }

  get isSaving(): boolean {
    return this.saving !== undefined;
  }

  get isEmpty(): boolean {
    return this.unsaved.length === 0 && !this.isSaving;
  }

  add(output: Output): void {
    this.unsaved.push(output);
  }

  beginSave(): void {
    assert(!this.isSaving, 'an entity to be in one batch at a time');
    this.saving = this.takeAll();
  }

  /** Returns the outputs that are now saved, or undefined if the entity was abandoned during the save. */
  endSave(): readonly Output[] | undefined {
    const { saving } = this;
    this.saving = undefined;
    return saving;
  }

  takeAll(): readonly Output[] {
    const { unsaved } = this;
    this.unsaved = [];
    this.publishedBytes = 0;
    return this.endSave()?.concat(unsaved) ?? unsaved;
  }
}
