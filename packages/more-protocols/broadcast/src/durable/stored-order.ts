/** Reads the deliveries in the store of a `durableTotalOrder` member, before that member starts. */
import type { NodeId } from '@troupe/protocol';
import type { Configuration, Entry, LogIndex, Raft } from '@troupe/raft';
import { plainFromBytes, plainToBytes } from '@troupe/state-machine';
import { compact, createLog, lastIndex } from './delivery-log.ts';
import { FORMAT } from './format.ts';
import type { DurableBroadcastIndication } from './interface.ts';
import { type DurableTotalOrder, execute, type OrderedMachine } from './raft-broadcast.ts';

type Durable = DurableTotalOrder<unknown>['Durable'];

/** @internal The end of the log may be uncommitted, so read only as far as the member is known to have delivered. */
export class StoredOrder {
  readonly #durable: Durable;
  readonly #raft: Raft['Durable'];
  readonly #machine: OrderedMachine = { log: createLog({ self: '' as NodeId, nodes: [] }), sessions: new Map() };
  /** The number of Raft's entries that have been read. */
  #read = 0;

  private constructor(durable: Durable, raft: Raft['Durable']) {
    this.#durable = durable;
    this.#raft = raft;
  }

  /** Returns undefined for the durable state of another broadcast. */
  static of(durable: unknown): StoredOrder | undefined {
    const { format, incarnation, raft } = (durable ?? {}) as Partial<Durable>;
    const isOwn = format === FORMAT && incarnation !== undefined && raft?.entries !== undefined;
    return isOwn ? new StoredOrder(durable as Durable, raft) : undefined;
  }

  /** Yields what the member would indicate: its checkpoint, and then the later deliveries. Call it once. */
  *indications(): Generator<DurableBroadcastIndication<unknown>, void, void> {
    const { snapshot, entries } = this.#raft;
    const { log } = this.#machine;
    if (snapshot !== null) execute(this.#machine, { kind: 'restore', data: snapshot.data });
    let index = log.checkpoint?.index ?? 0;
    if (log.checkpoint !== null) yield { kind: 'restore', index, state: plainFromBytes(log.checkpoint.data) };
    for (;;) {
      for (const { origin, data } of log.entries.slice(index - log.base))
        yield { kind: 'deliver', from: origin, message: plainFromBytes(data), index: ++index, isCheckpointDue: false };
      const entry = entries[this.#read];
      if (entry === undefined) return;
      this.#read++;
      compact(log, lastIndex(log));
      if (entry.kind === 'command') execute(this.#machine, { kind: 'apply', commands: [entry as never] });
    }
  }

  /** Returns the durable state in which a checkpoint replaces the deliveries up to `index`, the last that has been read. */
  withCheckpoint(index: number, state: unknown): Durable {
    const { log } = this.#machine;
    compact(log, index);
    log.checkpoint = { index, data: plainToBytes(state) };
    const { data } = execute(this.#machine, { kind: 'snapshot', goesOn: false }) as { readonly data: Uint8Array };
    const { snapshot: base, entries, bootstrap } = this.#raft;
    const covered = entries.slice(0, this.#read);
    const last: Entry | undefined = covered.at(-1);
    const changed = covered.findLast(({ kind }) => kind === 'configuration')?.data as Configuration | undefined;
    const snapshot = {
      lastIncludedIndex: ((base?.lastIncludedIndex ?? 0) + covered.length) as LogIndex,
      lastIncludedTerm: (last?.term ?? base?.lastIncludedTerm) as Entry['term'],
      time: (last?.time ?? base?.time) as Entry['time'],
      phase: base?.phase ?? 0,
      configuration: changed ?? base?.configuration ?? bootstrap,
      data,
    };
    return { ...this.#durable, raft: { ...this.#raft, snapshot, entries: entries.slice(covered.length) } };
  }
}
