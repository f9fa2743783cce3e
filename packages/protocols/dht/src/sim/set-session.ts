/** A client that adds elements to observed-remove sets and deletes them whole, as `update` and `delete` of a handle do. */
import type { DhtClient, Value } from '../index.ts';
import { type OrSet, orSet } from '../service/crdt.ts';
import type { CrdtWriters } from '../service/crdt-writers.ts';
import { decodeValue, encodeValue } from '../service/values.ts';
import { newClient, type Workload } from './random-client.ts';

export type Writers = Pick<CrdtWriters, 'writerFor' | 'record'>;

/** A new set comes into use at this interval. */
const KEY_TICKS = 150;
const PAUSE_TICKS_MAX = 30;

export function mergedSet(values: readonly Value[]): OrSet | undefined {
  return values.length === 0 ? undefined : (values.map(decodeValue) as OrSet[]).reduce((a, b) => orSet.merge(a, b));
}

export class SetSession {
  readonly #workload: Workload;
  readonly #client: DhtClient;
  readonly #writers: Writers;

  constructor(id: number, workload: Workload, newWriters: (newId: () => string) => Writers) {
    let ids = 0;
    this.#workload = workload;
    this.#client = newClient(workload);
    this.#writers = newWriters(() => `${id}-${ids++}`);
  }

  run(done: () => void): void {
    const workload = this.#workload;
    const { remote, setChanges } = workload;
    const { world } = remote;
    if (world.now >= workload.endsAt) return done();
    const key = `set-${Math.floor(world.now / KEY_TICKS)}`;
    const level = remote.pick('level', ['causal', 'eventual'] as const);
    const again = (): void => world.after(1, () => this.run(done));
    this.#client.submit({ kind: 'get', key, level }, (read) => {
      if (read.kind !== 'read') return again();
      const { values, context } = read;
      const set = mergedSet(values);
      if (world.choose('delete the set', 5) === 4) {
        setChanges.push({ key, kind: 'delete', elements: orSet.values(set) });
        return this.#client.submit({ kind: 'delete', key, level, context }, again);
      }
      const element = `e${workload.events++}`;
      const writer = this.#writers.writerFor<OrSet>(key, values, orSet.merge);
      const value = encodeValue(orSet.add(set, writer, element));
      this.#writers.record<OrSet>(key, writer, values, value, orSet.merge);
      // The pause lets other clients delete and change the set in between.
      world.after(world.choose('pause', PAUSE_TICKS_MAX), () =>
        this.#client.submit({ kind: 'put', key, level, value, context }, (result) => {
          if (result.kind === 'written') {
            world.completed();
            setChanges.push({ key, kind: 'add', elements: [element] });
          }
          again();
        }),
      );
    });
  }
}
