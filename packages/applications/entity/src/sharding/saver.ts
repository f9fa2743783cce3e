/**
 * Saves one node's changed entities, and then releases their replies and sends. One batch is in flight at a time, so the
 * changes that arrive in the meantime share the next one.
 *
 * If other systems can reach the store, a reply that needs no save still waits until the store confirms the shard's epoch. Otherwise a process
 * that had been replaced without noticing could answer from stale state. These confirmations have batches of their
 * own, so that reads do not wait for the saves of other entities.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import { threshold } from '@troupe/protocol/internal';
import type { Activation } from '../activation/activation.ts';
import { RECOVERY_DELAY } from '../delivery/outbox.ts';
import type { Output } from '../delivery/work.ts';
import { namespaceOf, partOf } from '../namespaces.ts';
import { packChanges } from '../routing/packed-changes.ts';
import { type CoordinatorMessage, type Lease, Outcome } from '../routing/protocol.ts';
import { routerFor } from '../routing/router.ts';
import { type EntityChange, itemSize } from '../store/entity-store.ts';
import { StagingLink } from '../store/postgres-staging.ts';
import { erasuresOf } from '../store/restored-staging.ts';
import { Progress } from '../waiting.ts';

const BATCH_BYTES = threshold('entity.saver.batchBytes', 2 ** 22, [1, 64, 1_024]);
const BATCH_ENTITIES = threshold('entity.saver.batchEntities', 1_024, [1, 2, 5]);
/** A worker packs a batch of this size, and waits for one turn of its event loop before it starts the next. */
const BUSY_ENTITIES = threshold('entity.saver.busyEntities', 8, [1, 2]);
/**
 * How long a change that nothing waits for may wait for another one, in milliseconds. An outbox that has been
 * delivered is thus saved before it is due to be resent, and a busy sender rarely needs a save for that alone.
 */
const LAZY_DELAY = RECOVERY_DELAY / 4;

/** After this many batches have failed with no successful write in between, the next is expected to fail too. */
const FAILURES_MAX = 3;

/** An entity's part in a batch. */
interface Entry {
  readonly activation: Activation;
  readonly state: Uint8Array;
  readonly change: EntityChange | undefined;
}

/** The entities that wait for the next batch of one kind. */
interface Pipeline {
  readonly waiting: Set<Activation>;
  isRunning: boolean;
}

export class Saver {
  /** Whether no other system can claim shards. */
  isExclusive = true;
  private readonly kernel: BareKernel;
  /** Stops serving a shard. `error` is undefined if another owner has claimed it. */
  private readonly lose: (lease: Lease, error: unknown) => void;
  /** Stops serving all shards, because the store has lost a commit. */
  private readonly onLostCommit: (witness: Activation) => void;
  private readonly writes: Pipeline = { waiting: new Set(), isRunning: false };
  private readonly reads: Pipeline = { waiting: new Set(), isRunning: false };
  private readonly lazy = new Set<Activation>();
  private readonly progress: Progress;
  private lazyTimer: Timer | undefined = undefined;
  private failures = 0;

  constructor(kernel: BareKernel, lose: Saver['lose'], onLostCommit: Saver['onLostCommit']) {
    this.onLostCommit = onLostCommit;
    this.kernel = kernel;
    this.lose = lose;
    this.progress = kernel.use(Progress);
  }

  get isRunning(): boolean {
    return this.writes.isRunning;
  }

  get keepsFailing(): boolean {
    return this.failures >= FAILURES_MAX;
  }

  add(activation: Activation): void {
    const { type, contents, outputs } = activation;
    const { isSaving } = outputs;
    const needsStore = type.durable && (contents.isDirty || isSaving || !this.isExclusive);
    if (!needsStore) this.release(activation, contents.state, outputs.takeAll());
    // An entity that is in a batch is added again afterwards.
    if (!needsStore || isSaving) return;
    const pipeline = contents.isDirty ? this.writes : this.reads;
    if (contents.isDirty) this.reads.waiting.delete(activation);
    pipeline.waiting.add(activation);
    if (pipeline.isRunning) return;
    pipeline.isRunning = true;
    // Let the other calls of this turn join the batch.
    this.kernel.host.turns.soon(() => void this.kernel.current.as(undefined, () => this.run(pipeline)));
  }

  addLater(activation: Activation): void {
    this.lazy.add(activation);
    this.lazyTimer ??= this.kernel.timers.after(LAZY_DELAY, () => this.flush());
  }

  /** Whether `addLater` has a save pending for this entity. */
  isPending(activation: Activation): boolean {
    return this.lazy.has(activation);
  }

  /** Starts the saves that `addLater` has put off. */
  flush(): void {
    this.kernel.timers.cancel(this.lazyTimer);
    this.lazyTimer = undefined;
    for (const activation of this.lazy) activation.save();
    this.lazy.clear();
  }

  /** Forgets an entity, and returns the calls that were waiting for a save. */
  abandon(activation: Activation): readonly Output[] {
    this.writes.waiting.delete(activation);
    this.reads.waiting.delete(activation);
    this.lazy.delete(activation);
    return activation.outputs.takeAll();
  }

  private async run(pipeline: Pipeline): Promise<void> {
    while (pipeline.waiting.size > 0) {
      const entries = this.takeBatch(pipeline.waiting);
      try {
        const rejected = await this.fencedAmong(entries);
        if (pipeline === this.writes) this.failures = 0;
        if (rejected.length > 0) await this.onRejected(rejected.map(({ activation }) => activation));
      } catch (error) {
        this.failures++;
        // The save may still commit, so the shards must be claimed and loaded again.
        for (const { activation } of entries) this.lose([activation.shard, activation.epoch], error);
      }
      for (const { activation, state } of entries) {
        const outputs = activation.outputs.endSave();
        if (outputs === undefined) continue;
        activation.contents.onSaved();
        this.release(activation, state, outputs);
        if (!activation.outputs.isEmpty || activation.contents.isDirty) this.add(activation);
        activation.resume();
      }
      // Let the callers that were just answered join the next batch. Each batch costs time on the shared main thread.
      if (entries.length >= BUSY_ENTITIES.value && this.kernel.index !== 0)
        await new Promise<void>((resolve) => this.kernel.host.turns.later(resolve));
    }
    pipeline.isRunning = false;
  }

  /** If no other owner has claimed the shard of a rejected entity, the store no longer has a commit that it acknowledged. */
  private async onRejected(rejected: readonly Activation[]): Promise<void> {
    const { coordinator } = routerFor(this.kernel, (rejected[0] as Activation).type.name);
    const shards = rejected.map(({ shard }) => shard);
    const epochs = (await coordinator.call(0, { op: 'entity-epochs', shards })) as readonly number[];
    const witness = rejected.find(
      ({ epoch, outputs }, index) => outputs.isSaving && (epochs[index] as number) <= epoch,
    );
    // Nothing was written, and the handlers of a queue have no other effect, so their calls can be sent again.
    for (const activation of rejected)
      if (witness !== undefined && namespaceOf(activation.id) === 'queue')
        for (const { work } of this.abandon(activation)) work.answer([Outcome.Moved]);
    if (witness !== undefined) this.onLostCommit(witness);
    for (const { shard, epoch } of rejected) this.lose([shard, epoch], undefined);
  }

  private takeBatch(waiting: Set<Activation>): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const activation of waiting) {
      if (bytes >= BATCH_BYTES.value || entries.length >= BATCH_ENTITIES.value) break;
      const { contents } = activation;
      const change = contents.isDirty ? takeChange(activation) : undefined;
      activation.outputs.beginSave();
      bytes += change?.record?.length ?? 0;
      if (change?.items !== undefined) for (const [key, value] of change.items) bytes += itemSize(key, value);
      if (change?.staged !== undefined)
        for (const [, random, message] of change.staged) bytes += itemSize(random, message);
      if (change !== undefined) this.lazy.delete(activation);
      entries.push({ activation, state: contents.state, change });
    }
    if (entries.length === waiting.size) waiting.clear();
    else for (const { activation } of entries) waiting.delete(activation);
    return entries;
  }

  /** Saves the changes, confirms the epochs of the other entries, and returns the entries that are fenced off. */
  private async fencedAmong(entries: readonly Entry[]): Promise<Entry[]> {
    const changes: EntityChange[] = [];
    /** The entry of each change. */
    const writes: Entry[] = [];
    for (const entry of entries) {
      if (entry.change === undefined) continue;
      for (const change of entry.activation.contents.indexRow?.around(entry.change) ?? [entry.change]) {
        changes.push(change);
        writes.push(entry);
        if (change.taken === undefined || partOf(this.kernel, StagingLink, namespaceOf(change.type)).target) continue;
        changes.push(...erasuresOf(change));
        writes.push(...change.taken.map(() => entry));
      }
    }
    const reads = !this.isExclusive ? entries.filter(({ change }) => change === undefined) : [];
    const { coordinator } = routerFor(this.kernel, (entries[0] as Entry).activation.type.name);
    const shards = reads.map(({ activation }) => activation.shard);
    const [fenced, epochs] = (await Promise.all([
      changes.length === 0 ? [] : coordinator.call(0, this.saveMessage(changes)),
      shards.length === 0 ? [] : coordinator.call(0, { op: 'entity-epochs', shards }),
    ])) as [readonly number[], readonly number[]];
    return [
      ...fenced.map((index) => writes[index] as Entry),
      ...reads.filter(({ activation }, index) => activation.epoch !== epochs[index]),
    ];
  }

  private saveMessage(changes: readonly EntityChange[]): CoordinatorMessage {
    return this.kernel.index === 0 || changes.length < BUSY_ENTITIES.value
      ? { op: 'entity-save', changes }
      : { op: 'entity-save-packed', ...packChanges(changes) };
  }

  private release(activation: Activation, state: Uint8Array, outputs: readonly Output[]): void {
    if (activation.contents.savedState !== state) {
      activation.contents.savedState = state;
      if (activation.live !== undefined) for (const stream of activation.live.streams) stream.onSaved();
    }
    for (const { work, answer, sends } of outputs) {
      for (const send of sends) {
        try {
          send();
        } catch (err) {
          activation.log.warn({ err }, 'an entity could not send a message');
        }
      }
      const outbox = work.reply && activation.contents.outbox;
      if (outbox?.isStaging) activation.output(work, answer);
      else if (outbox?.replies?.isHolding) outbox.replies.add(work.answer.bind(work, answer));
      else work.answer(answer);
    }
    this.progress.notify();
  }
}

/** Returns an entity's next change, with the staged rows that it adds and deletes. */
function takeChange({ contents }: Activation): EntityChange {
  const { inbox, outbox } = contents;
  if (outbox?.isStaging) outbox.stageNext();
  const change = contents.takeChange();
  if ((inbox?.staged ?? inbox?.taken ?? outbox?.staged) === undefined) return change;
  const [staged, taken] = [[inbox, outbox].flatMap((each) => each?.staged?.rows ?? []), inbox?.taken ?? []];
  if (inbox !== undefined) inbox.staged = inbox.taken = undefined;
  if (outbox !== undefined) outbox.staged = undefined;
  return { ...change, staged, taken };
}
