import { assert } from '@troupe/protocol';
import type { Output } from '../delivery/work.ts';

/** The replies and sends of one entity that wait for a save. */
export class PendingOutputs {
  private unsaved: Output[] = [];
  /** The outputs of the batch in flight. */
  private saving: readonly Output[] | undefined = undefined;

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
    return this.endSave()?.concat(unsaved) ?? unsaved;
  }
}
