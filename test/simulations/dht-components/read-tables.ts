/** The models of a table in shared memory, and of the member that publishes it. */

import { createRing, type Dht, type DhtStatus, dht, type Register, type Value } from '@troupe/dht';
import { hashKey } from '@troupe/hash-ring';
import { type Event, nodeId } from '@troupe/protocol';
import { getEntry } from '../../../packages/protocols/dht/src/core/data/merkle-store.ts';
import {
  closeReadTable,
  type ShareReply,
  withReadTable,
} from '../../../packages/protocols/dht/src/service/shared-reads/publisher.ts';
import {
  ReadTable,
  type TableRecord,
  TableWriter,
} from '../../../packages/protocols/dht/src/service/shared-reads/read-table.ts';
import type { Trial } from './trial.ts';

function lookUp(
  table: ReadTable,
  key: string,
  hash: number,
  epoch: number,
  needsValue = true,
): TableRecord | undefined {
  const record = {} as TableRecord;
  return table.read(key, hash, epoch, needsValue, record) ? record : undefined;
}

function recordOf(entry: Register | null, token: number): TableRecord {
  const [stamp = -1, writer = -1, value = null, expiresAt = Infinity] = entry ?? [];
  return { stamp, writer, token, expiresAt: value === null ? Infinity : expiresAt, isDurable: false, value };
}

/** Returns a value of about this size in one of the formats, and its exact size. */
function newValue(trial: Trial, bytes: number): [Value | null, number] {
  const [code, units] = [trial.choose(128), Math.ceil(bytes / 2)];
  return trial.pick<[Value | null, number]>([
    [null, 0],
    [String.fromCharCode(code).repeat(bytes), bytes],
    [String.fromCharCode(code + trial.pick([128, 0xd800])).repeat(units), 2 * units],
    [new Uint8Array(bytes).fill(code), bytes],
  ]);
}

/** A table is a map that is cleared when it is full. Hashes collide, and the writer can run in the middle of a read. */
export function readTable(trial: Trial): void {
  const size = trial.pick([512, 1_024, 2_048]);
  const [writer, payloadMax, slots] = [new TableWriter(size), size / 8, size / 64];
  const reader = new ReadTable(writer.buffer);
  const keys = [
    '',
    'a',
    'aa',
    'ab',
    'b',
    'ba',
    '\ud800',
    ...'0123',
    ...[0, 1].map((more) => 'k'.repeat(payloadMax / 2 + more)),
  ];
  const hashes = new Map(keys.map((key) => [key, trial.pick([0, 1, slots, 2 ** 32 - 1])]));
  /** A value that is too large has no record. */
  const records = new Map<string, TableRecord | undefined>();
  let [flushed, epoch, clears] = [[] as (TableRecord | undefined)[], 0, 0];
  const clear = (): void => {
    records.clear();
    clears++;
  };
  const write = (): void => {
    const [key, token] = [trial.pick(keys), trial.choose(1_000)];
    const free = payloadMax - 2 * key.length;
    const [value, bytes] = newValue(trial, Math.max(0, trial.oneIn(3) ? free - 1 + trial.choose(3) : trial.choose(12)));
    const entry = trial.oneIn(6)
      ? null
      : trial.pick<Register>([
          [token + 1, 7, value],
          [token + 2, 8, value, token + 3],
        ]);
    const { isFull } = writer;
    writer.set(key, hashes.get(key) as number, entry, token);
    if (free < 0) return;
    if (isFull) clear();
    records.set(key, entry === null || bytes <= free ? recordOf(entry, token) : undefined);
  };
  for (let step = 0; step < 150; step++) {
    write();
    if (trial.oneIn(3)) {
      writer.markFlushed();
      flushed = [...records.values()];
    }
    if (trial.oneIn(3)) {
      writer.markDurable();
      for (const record of flushed) if (record !== undefined) record.isDurable = true;
    }
    if (trial.oneIn(30)) {
      writer.clear(++epoch);
      clear();
    }
    const key = trial.pick(keys);
    const [hash, record, before] = [hashes.get(key) as number, records.get(key), clears];
    trial.expect('the table has a key', writer.has(key, hash), records.has(key));
    trial.expect('a record', lookUp(reader, key, hash, epoch), record);
    trial.expect(
      'a version',
      lookUp(reader, key, hash, epoch, false),
      record && { ...record, value: record.value && '' },
    );
    trial.expect('a record of another epoch', lookUp(reader, key, hash, epoch + 1), undefined);
    const interrupted = Object.defineProperty({} as TableRecord, 'token', { set: write });
    trial.expect(
      'an interrupted read',
      reader.read(key, hash, epoch, true, interrupted),
      record !== undefined && clears === before,
    );
    trial.expect('the table is closed', reader.isClosed, false);
  }
  reader.close();
  write();
  for (const [key, hash] of hashes)
    trial.expect('a record of a closed table', lookUp(reader, key, hash, epoch), undefined);
}

/** A member's table holds what the member would reply to a `fetch`, for the keys that it has written or served. */
export function publisher(trial: Trial): void {
  const [core, self, keys] = [withReadTable(dht), nodeId('a'), [...'uvwxyz']];
  const conflicts = trial.oneIn(8) ? 'siblings' : 'last-writer';
  const first = createRing({ store: 'store', partitions: 1, leaves: 2, points: 1, conflicts }, ['a', 'b', 'c']);
  const state = core.init(
    { self, nodes: [self], ring: first, partitionStrategy: 'fail-fast', durable: !trial.oneIn(4) },
    undefined,
  );
  let [reply, now, isCutOff, reads, appended] = [undefined as unknown, 0, false, 0, 0];
  const effects: Record<PropertyKey, unknown> = {
    reply: (id: number, value: unknown) => id === now && (reply = value),
  };
  const out = new Proxy(effects, { get: (_, name) => effects[name] ?? (() => 0) });
  const step = (event: object): void =>
    core.step(state, { ...event, now: ++now, id: now } as unknown as Event<Dht>, out as never);
  const ask = <Reply>(request: object | null): Reply => {
    step({ kind: 'request', request });
    return reply as Reply;
  };
  /** Whether each published key is known to be on disk. */
  const published = new Map<string, 'open' | 'writing' | 'durable'>();
  const serves = (): boolean => !isCutOff && state.view.me !== null && conflicts === 'last-writer';
  const publish = (key: string): void => {
    published.set(key, 'open');
    appended++;
  };
  const advance = (from: string, to: 'writing' | 'durable'): void => {
    for (const [key, phase] of published) if (phase === from) published.set(key, to);
  };
  let table: ReadTable | undefined;
  const operations: Record<string, (key: string, epoch: number) => unknown> = {
    write(key, epoch) {
      const { reservation, stamp } = ask<{ reservation?: number; stamp: number }>({ kind: 'reserve', epoch, token: 0 });
      const write = { offsets: [0], keys: [key], values: [`${now}`], options: null, counted: 0 };
      if (reservation !== undefined) ask({ kind: 'store', reservation, stamp, writer: 1, now, ...write });
      publish(key);
    },
    fetch(key, epoch) {
      ask({ kind: 'fetch', epoch, keys: [], compared: [key], durable: false, large: false });
      if (!published.has(key)) publish(key);
    },
    persist() {
      if (state.journal.writing !== null) step({ kind: 'persisted', token: 'journal' });
      advance('writing', 'durable');
    },
    share() {
      const { buffer } = ask<ShareReply>({ kind: 'share', isSmall: true });
      trial.expect('the table is the same', buffer === table?.buffer, table?.isClosed === false);
      if (buffer === table?.buffer) return;
      [table, appended] = [new ReadTable(buffer), 0];
      for (const key of keys) if (getEntry(state.store, key) !== null) publish(key);
    },
    count() {
      if (table?.isClosed !== false) return;
      for (let left = trial.choose(3); left > 0; left--, reads++) table.countRead();
      const isTick = trial.oneIn(2);
      if (isTick) step({ kind: 'timeout', timer: 'tick' });
      trial.expect('the reads', (isTick ? state : ask<DhtStatus>({ kind: 'status' })).counters.reads, reads);
    },
    suspect: () => ask({ kind: 'suspect', members: (isCutOff = trial.oneIn(5)) ? ['b', 'c'] : [] }),
    ring(_, epoch) {
      if (state.view.me !== null && !trial.oneIn(3)) return;
      ask({ kind: 'ring', ring: { ...first, epoch: epoch + 1, members: first.members.slice(Number(trial.oneIn(4))) } });
      published.clear();
    },
  };
  step({ kind: 'start', restarted: false });
  for (let left = 150; left > 0; left--) {
    // The model of the table covers a full one.
    if (appended > 15 || trial.oneIn(25)) {
      if (trial.oneIn(2)) table?.close();
      else closeReadTable(state);
      trial.expect('the table is closed', table?.isClosed ?? true, true);
      published.clear();
    }
    const name = trial.pick(['write', 'fetch', 'persist', ...Object.keys(operations)]);
    operations[name]?.(trial.pick(keys), state.view.ring.epoch);
    const { open, writing } = state.journal;
    if (!serves() || table?.isClosed !== false) published.clear();
    if (open.keys.size === 0 && !open.hasMeta) advance('open', writing === null ? 'durable' : 'writing');
    for (const key of keys) {
      const found = table && lookUp(table, key, hashKey(key), state.view.ring.epoch);
      const expected = {
        ...recordOf(getEntry(state.store, key) as Register | null, found?.token ?? 0),
        isDurable: published.get(key) === 'durable',
      };
      trial.expect(`a published record after ${name}`, found, published.has(key) ? expected : undefined);
    }
  }
}
