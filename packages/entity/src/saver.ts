/**
 * Saves one node's changed entities, and then releases their replies and sends. One batch is in flight at a time, so the
 * changes that arrive in the meantime share the next one.
 *
 * In a cluster, a reply that needs no save still waits until the store confirms the shard's epoch. Otherwise a process
 * that had been replaced without noticing could answer from stale state.
 */

import type { BareKernel } from '@troupe/actors/host';
import type { Activation, Output } from './activation.ts';
import { type Lease, Outcome } from './protocol.ts';
import { encodeRecord, type Image, nextDue } from './record.ts';
import { Router } from './router.ts';
import type { EntityChange } from './store/entity-store.ts';

const BATCH_BYTES = 2 ** 22;
const BATCH_ENTITIES = 1_024;

/** An entity's part in a batch. */
interface Entry {
  readonly activation: Activation;
  readonly image: Image;
  readonly outputs: readonly Output[];
  readonly change: EntityChange | undefined;
}

export class Saver {
  private readonly kernel: BareKernel;
  /** Stops serving a shard. `error` is undefined if another owner has claimed it. */
  private readonly lose: (lease: Lease, error: unknown) => void;
  private readonly waiting = new Set<Activation>();
  /** The entities in the batch in flight. */
  private readonly saving = new Map<Activation, readonly Output[]>();
  private isRunning = false;

  constructor(kernel: BareKernel, lose: Saver['lose']) {
    this.kernel = kernel;
    this.lose = lose;
  }

  add(activation: Activation): void {
    const { type, image, saved, isSaving } = activation;
    const isSaved = image === saved && !isSaving && this.kernel.nodes.remote === undefined;
    if (isSaved || !type.durable) return this.release(activation, image as Image, activation.outbox.splice(0));
    this.waiting.add(activation);
    if (this.isRunning) return;
    this.isRunning = true;
    // Let the other calls of this turn join the batch.
    this.kernel.host.turns.soon(() => void this.run());
  }

  /** Forgets an entity, and returns the calls that were waiting for a save. */
  abandon(activation: Activation): readonly Output[] {
    const outputs = [...(this.saving.get(activation) ?? []), ...activation.outbox.splice(0)];
    this.waiting.delete(activation);
    this.saving.delete(activation);
    return outputs;
  }

  private async run(): Promise<void> {
    while (this.waiting.size > 0) {
      const entries = this.takeBatch();
      try {
        for (const { activation } of await this.fencedAmong(entries))
          this.lose([activation.shard, activation.epoch], undefined);
      } catch (error) {
        // The save may still commit, so the shards must be claimed and loaded again.
        for (const { activation } of entries) this.lose([activation.shard, activation.epoch], error);
      }
      for (const { activation, image, outputs } of entries) {
        activation.isSaving = false;
        if (this.saving.delete(activation)) this.release(activation, image, outputs);
      }
    }
    this.isRunning = false;
  }

  private takeBatch(): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const activation of this.waiting) {
      if (bytes >= BATCH_BYTES || entries.length >= BATCH_ENTITIES) break;
      const image = activation.image as Image;
      const change = image === activation.saved ? undefined : changeOf(activation, image);
      const outputs = activation.outbox.splice(0);
      bytes += change?.record?.length ?? 0;
      entries.push({ activation, image, outputs, change });
      activation.isSaving = true;
      this.waiting.delete(activation);
      this.saving.set(activation, outputs);
    }
    return entries;
  }

  /** Saves the changes, confirms the epochs of the other entries, and returns the entries that are fenced off. */
  private async fencedAmong(entries: readonly Entry[]): Promise<Entry[]> {
    const writes = entries.filter(({ change }) => change !== undefined);
    const reads = this.kernel.nodes.remote === undefined ? [] : entries.filter(({ change }) => change === undefined);
    const { coordinator } = this.kernel.use(Router);
    const changes = writes.map(({ change }) => change as EntityChange);
    const shards = reads.map(({ activation }) => activation.shard);
    const [fenced, epochs] = (await Promise.all([
      changes.length === 0 ? [] : coordinator.call(0, { op: 'entity-save', changes }),
      shards.length === 0 ? [] : coordinator.call(0, { op: 'entity-epochs', shards }),
    ])) as [readonly number[], readonly number[]];
    return [
      ...fenced.map((index) => writes[index] as Entry),
      ...reads.filter(({ activation }, index) => activation.epoch !== epochs[index]),
    ];
  }

  private release(activation: Activation, image: Image, outputs: readonly Output[]): void {
    if (activation.saved !== image) {
      activation.saved = image;
      for (const wake of activation.streams ?? []) wake();
    }
    for (const { work, answer, sends } of outputs) {
      for (const send of sends) {
        try {
          send();
        } catch (err) {
          this.kernel.host.log.warn(
            { entity: activation.type.name, key: activation.key, err },
            'an entity could not send a message',
          );
        }
      }
      // A failed reminder has been logged and postponed.
      work.answer(work.kind === null && answer[0] === Outcome.Error ? [Outcome.Value, true] : answer);
    }
  }
}

function changeOf({ type, key, shard, epoch, isErased }: Activation, image: Image): EntityChange {
  const record = isErased ? undefined : encodeRecord(type.name, type.version, image);
  return { type: type.name, key, shard, epoch, record, dueAt: nextDue(image) };
}
