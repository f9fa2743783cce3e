/** The models of the CRDTs, and of a session's choice of writer ids. */
import { move } from '@troupe/codec';
import { type OrSet, orSet, type PnCounter, pnCounter } from '../../../packages/protocols/dht/src/service/crdt.ts';
import { CrdtWriters } from '../../../packages/protocols/dht/src/service/crdt-writers.ts';
import { decodeValue, encodeValue } from '../../../packages/protocols/dht/src/service/values.ts';
import { outcomeOf, type Trial } from './trial.ts';

/** Changes the counter, and adds an element or removes the additions of it that its writer has seen. */
interface Change {
  readonly amount: number;
  readonly added?: string;
  readonly removed: readonly Change[];
}

/** A replica's value depends only on the changes that it has seen. */
export function crdts(trial: Trial): void {
  const replicas = [...'abc'].map((writer): { writer: string; seen: Change[]; set?: OrSet; counter?: PnCounter } => ({
    writer,
    seen: [],
  }));
  for (let step = 0; step < 60; step++) {
    const [own, other, element, amount] = [
      trial.pick(replicas),
      trial.pick(replicas),
      trial.pick([...'xyz']),
      trial.choose(7) - 3,
    ];
    const removed = new Set(own.seen.flatMap((change) => change.removed));
    const elements = own.seen.flatMap((change) => (removed.has(change) ? [] : (change.added ?? [])));
    trial.expect('a set', new Set(orSet.values(own.set)), new Set(elements));
    trial.expect(
      'a counter',
      pnCounter.value(own.counter),
      own.seen.reduce((sum, change) => sum + change.amount, 0),
    );
    if (own.set && other.set && own.counter && other.counter && trial.oneIn(2)) {
      [own.set, own.counter] = [orSet.merge(own.set, other.set), pnCounter.merge(own.counter, other.counter)];
      own.seen = [...new Set([...own.seen, ...other.seen])];
      continue;
    }
    const adds = trial.oneIn(2);
    own.set = adds ? orSet.add(own.set, own.writer, element) : orSet.remove(own.set, element);
    own.counter = pnCounter.add(own.counter, own.writer, amount);
    own.seen.push({
      amount,
      ...(adds && { added: element }),
      removed: own.seen.filter(({ added }) => added === element),
    });
  }
  const newer = (encodeValue(replicas[0]?.set ?? null) as Uint8Array).with(0, 2 + trial.choose(200));
  trial.expect(
    'a value of a later format',
    outcomeOf(() => decodeValue(newer)),
    'TROUPE_DHT_RECORD_MALFORMED',
  );
  trial.expect(
    'a moved buffer',
    outcomeOf(() => encodeValue(move(newer.buffer as ArrayBuffer))),
    'TROUPE_DHT_INVALID',
  );
}

/** A key keeps its id only while its values include the session's last update. */
export function crdtWriters(trial: Trial): void {
  let ids = 0;
  const writers = new CrdtWriters(() => `${++ids}`);
  const merge = trial.oneIn(3) ? undefined : (a: string, b: string) => (a.length > b.length ? a : b);
  const last = new Map<string, { writer: string; value: string }>();
  const values = [1, 2, 3, 4, 5].map((length) => '.'.repeat(length));
  for (let step = 0; step < 200; step++) {
    const [key, read] = [`${trial.choose(10)}`, Array.from({ length: trial.choose(3) }, () => trial.pick(values))];
    const known = last.get(key);
    const isIncluded =
      known && read.some(({ length }) => (merge ? length >= known.value.length : length === known.value.length));
    const writer = isIncluded ? known.writer : `${ids + 1}`;
    trial.expect('a writer id', writers.writerFor(key, read, merge), writer);
    const value = trial.oneIn(10) ? null : trial.pick(values);
    writers.record(key, writer, read, value, merge);
    last.delete(key);
    if (value !== null && !(merge && read.some(({ length }) => length > value.length)))
      last.set(key, { writer, value });
  }
}
