/** An entity store that is slow, and whose operations fail before, after or without taking effect. */

import type { ActorWorld } from '@troupe/sim';
import type { EntityChange, EntityStore } from '../index.ts';

/** The longest delay of a request or response, and of a write that commits after it was reported as failed, in ticks. */
const DELAY_MAX = 12;
const LATE_MAX = 150;
/** One operation in this many fails. */
const FAILURE_ODDS = 8;
const FAILURES = ['an operation fails', 'a failed operation has taken effect', 'a failed operation takes effect later'];

export interface Disk {
  /** The last record that was committed for each key, as Latin-1 text. */
  readonly records: Map<string, string>;
  readonly reached: Set<string>;
  /** Cleared to end the faults. */
  isFaulty: boolean;
}

export const DISK_SITUATIONS: readonly string[] = [...FAILURES, 'a save is fenced off'];

export function faultyStore(inner: EntityStore, world: ActorWorld<unknown>, disk: Disk): EntityStore {
  const isSlow = world.choose('slow store', 2) === 1;
  const isFailing = world.choose('failing store', 2) === 1;
  const delay = async (): Promise<void> => {
    const ticks = isSlow && disk.isFaulty ? world.choose('store delay', DELAY_MAX) : 0;
    if (ticks > 0) await world.sleep(ticks);
  };
  async function perform<T>(operation: () => Promise<T>): Promise<T> {
    await delay();
    if (!(isFailing && disk.isFaulty && world.choose('store fails', FAILURE_ODDS) === 1))
      return operation().finally(delay);
    const failure = world.choose('store failure', FAILURES.length);
    disk.reached.add(FAILURES[failure] as string);
    if (failure === 1) await operation();
    if (failure === 2) void world.sleep(1 + world.choose('store late', LATE_MAX)).then(operation);
    throw new Error(`Simulated fault: ${FAILURES[failure]}.`);
  }
  async function save(changes: readonly EntityChange[]): Promise<readonly number[]> {
    const fenced = await inner.save(changes);
    if (fenced.length > 0) disk.reached.add('a save is fenced off');
    for (const [index, { key, record }] of changes.entries())
      if (!fenced.includes(index)) disk.records.set(key, Buffer.from(record ?? []).toString('latin1'));
    return fenced;
  }
  return {
    claim: (shards) => perform(() => inner.claim(shards)),
    epochs: (shards) => perform(() => inner.epochs(shards)),
    load: (ids) => perform(() => inner.load(ids)),
    save: (changes) => perform(() => save(changes)),
    due: (shards, until, limit) => perform(() => inner.due(shards, until, limit)),
    keys: (type, after, limit) => inner.keys(type, after, limit),
    close: () => inner.close(),
  };
}
