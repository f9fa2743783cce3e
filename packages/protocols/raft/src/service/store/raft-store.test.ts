import { clonePlain, nodeId, type Ticks, ticks } from '@troupe/protocol';
import { MemoryDisk, VOLUME_BOUNDS } from '@troupe/storage';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import {
  configurationOf,
  type Entry,
  type LogIndex,
  plainFromBytes,
  plainToBytes,
  type RaftDurable,
  type RaftRecord,
  raft,
  type Term,
} from '../../index.ts';
import { RaftStore, STORE_NAME } from './raft-store.ts';

const OWNER = { owner: 'c/a' };
const self = nodeId('a');
const configuration = configurationOf([self]);
const identity: RaftRecord = { kind: 'identity', cluster: 'c', self, bootstrap: configuration };

function emptyStore() {
  const disk = new MemoryDisk({ choose: (_label, n) => n - 1 });
  const volume = disk.open('v', { ...OWNER, create: true });
  const store = volume.open(STORE_NAME, { create: true });
  const reopened = () => {
    const found = disk.open('v', OWNER).open(STORE_NAME);
    return { store: found, records: new RaftStore(found) };
  };
  return { disk, store, reopened };
}

const entry = (term: number, data: unknown): Entry =>
  ({ kind: 'command', term: term as Term, time: ticks(term), bytes: 8, data }) as Entry;

const act = fc.oneof(
  fc.record({
    kind: fc.constant('append' as const),
    /** May reach below a log snapshot whose write was reported as failed. */
    back: fc.nat({ max: 8 }),
    isStale: fc.boolean(),
    terms: fc.array(fc.nat({ max: 1 }), { maxLength: 5 }),
  }),
  fc.record({
    kind: fc.constantFrom('snapshot' as const, 'part' as const),
    at: fc.integer({ min: -2, max: 6 }),
    isOther: fc.boolean(),
    size: fc.constantFrom<number>(0, 50, 50, 20),
    /** The offset of a snapshot part. */
    offset: fc.constantFrom<number>(0, 0, 10, 20),
  }),
  fc.record({ kind: fc.constant('hard-state' as const), term: fc.nat({ max: 9 }) }),
);

/** Returns a record that a core might write next. Most fit the durable state, and some depend on a failed write. */
function recordOf(each: typeof act extends fc.Arbitrary<infer A> ? A : never, durable: RaftDurable): RaftRecord {
  const { snapshot, entries } = durable;
  const base = snapshot?.lastIncludedIndex ?? 0;
  const termAt = (index: number): number =>
    (index === base ? snapshot?.lastIncludedTerm : entries[index - base - 1]?.term) ?? 0;
  if (each.kind === 'hard-state') return { kind: 'hard-state', term: each.term as Term, vote: self };
  if (each.kind === 'append') {
    const index = Math.max(1, base + entries.length + 1 - each.back);
    let term = termAt(index - 1);
    const previousTerm = (each.isStale ? term + 1 : term) as Term;
    return {
      kind: 'append',
      index: index as LogIndex,
      previousTerm,
      entries: each.terms.map((more, i) => entry((term += more), [index + i, new Uint8Array([i])])),
    };
  }
  const index = Math.max(1, base + each.at);
  const lastIncludedTerm = (termAt(index) + (each.isOther ? 1 : 0)) as Term;
  if (each.kind === 'part') {
    const { size, offset } = each;
    const data = new Uint8Array(Math.min(10, Math.max(0, size - offset))).fill(index);
    return { kind: 'log-snapshot-part', lastIncludedIndex: index as LogIndex, lastIncludedTerm, size, offset, data };
  }
  return {
    kind: 'log-snapshot',
    snapshot: {
      lastIncludedIndex: index as LogIndex,
      lastIncludedTerm,
      time: index as Ticks,
      phase: index,
      configuration,
      data: new Uint8Array(each.size).fill(index),
    },
  };
}

const empty = raft.fold?.(undefined, identity) as RaftDurable;

describe('the store of a member', () => {
  it('holds the fold of its records, however often it is reopened', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(act, fc.boolean()), { maxLength: 30 }), (acts) => {
        const { store, reopened } = emptyStore();
        let records = new RaftStore(store);
        records.write(identity);
        let durable = raft.fold?.(undefined, identity) as RaftDurable;
        for (const [each, isReopened] of acts) {
          const record = recordOf(each, durable);
          records.write(record);
          durable = raft.fold?.(durable, record) as RaftDurable;
          if (!isReopened) continue;
          records = reopened().records;
          expect(records.load()).toEqual(durable);
        }
        expect(records.load()).toEqual(durable);
      }),
    );
  });

  it('holds a prefix of its records after a crash, including all that were synced', async () => {
    const then = fc.oneof(
      { weight: 4, arbitrary: fc.constant('go on' as const) },
      { weight: 2, arbitrary: fc.constant('sync' as const) },
      { weight: 1, arbitrary: fc.nat() },
    );
    await fc.assert(
      fc.property(fc.array(fc.tuple(act, then), { maxLength: 30 }), fc.nat(), async (acts, atLast) => {
        const { disk, store: first, reopened } = emptyStore();
        let store = first;
        let records = new RaftStore(store);
        records.write(identity);
        await store.sync();
        let durable = raft.fold?.(undefined, identity) as RaftDurable;
        /** The states that a crash may leave: every state since the last sync. */
        let possible = [clonePlain(durable)];
        for (const [each, next] of [...acts, [{ kind: 'hard-state', term: 9 }, atLast] as const]) {
          const record = recordOf(each, durable);
          records.write(record);
          durable = raft.fold?.(durable, record) as RaftDurable;
          possible.push(clonePlain(durable));
          if (next === 'go on') continue;
          if (next === 'sync') await store.sync();
          else {
            disk.crash((_label, n) => next % n);
            ({ store, records } = reopened());
            durable = records.load();
            expect(possible).toContainEqual(durable);
          }
          possible = [clonePlain(durable)];
        }
      }),
    );
  });

  it('writes a large log snapshot in chunks, and keeps the previous one until it is complete', async () => {
    const { chunkBytesMax } = VOLUME_BOUNDS;
    Object.assign(VOLUME_BOUNDS, { chunkBytesMax: 8 });
    try {
      for (let faultAt = 1; faultAt <= 6; faultAt++) {
        let left = Number.POSITIVE_INFINITY;
        const disk = new MemoryDisk({ onSync: () => (--left === 0 ? 'failed' : undefined) });
        const opened = (create = false) => disk.open('v', { ...OWNER, create }).open(STORE_NAME, { create });
        const snapshotAt = (at: number) =>
          recordOf({ kind: 'snapshot', at, isOther: false, size: 40, offset: 0 }, empty);
        const [before, after, last] = [snapshotAt(1), snapshotAt(2), snapshotAt(3)];
        const store = opened(true);
        const records = new RaftStore(store);
        await records.writeAll([identity, before]);
        await store.sync();
        left = faultAt;
        const late = Promise.resolve(records.writeAll([after])).then(() => store.sync());
        const isWhole = faultAt > 5;
        if (isWhole) await late;
        else await expect(late).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
        disk.crash((_label, n) => n - 1);
        left = Number.POSITIVE_INFINITY;
        const again = opened();
        const { snapshot } = new RaftStore(again).load();
        expect([before, after]).toContainEqual({ kind: 'log-snapshot', snapshot });
        if (isWhole) expect(snapshot?.lastIncludedIndex).toBe(2);
        await new RaftStore(again).writeAll([last]);
        expect(again.blobs().map(({ bytes }) => bytes)).toEqual([40]);
      }
    } finally {
      Object.assign(VOLUME_BOUNDS, { chunkBytesMax });
    }
  });

  it('writes a large log snapshot when pending writes are at their limit', async () => {
    const { chunkBytesMax, unsyncedBytesMax } = VOLUME_BOUNDS;
    Object.assign(VOLUME_BOUNDS, { chunkBytesMax: 1_000, unsyncedBytesMax: 3_000 });
    try {
      const { store } = emptyStore();
      const entries = [entry(1, new Uint8Array(2_500))];
      const snapshot = recordOf({ kind: 'snapshot', at: 1, isOther: false, size: 4_000, offset: 0 }, empty);
      const append = { kind: 'append', index: 1 as LogIndex, previousTerm: 0 as Term, entries } as const;
      await new RaftStore(store).writeAll([identity, append, snapshot]);
      expect(store.blobs().map(({ bytes }) => bytes)).toEqual([4_000]);
    } finally {
      Object.assign(VOLUME_BOUNDS, { chunkBytesMax, unsyncedBytesMax });
    }
  });

  it('writes each record once and in order when pending writes reach their limit', async () => {
    const { unsyncedBytesMax } = VOLUME_BOUNDS;
    Object.assign(VOLUME_BOUNDS, { unsyncedBytesMax: 3_000 });
    try {
      const { store, reopened } = emptyStore();
      const records: RaftRecord[] = [identity];
      for (let index = 1; index <= 9; index++) {
        const entries = [entry(index, new Uint8Array(1_000).fill(index))];
        const previousTerm = (index - 1) as Term;
        records.push({ kind: 'append', index: index as LogIndex, previousTerm, entries });
        records.push({ kind: 'hard-state', term: index as Term, vote: null });
      }
      const write = vi.spyOn(store, 'write');
      await new RaftStore(store).writeAll(records);
      const outcomes = write.mock.results.map(({ type }) => type);
      expect(outcomes).toContain('throw');
      expect(outcomes.filter((type) => type === 'return')).toHaveLength(records.length);
      const durable = records.reduce<RaftDurable | undefined>(
        (before, record) => raft.fold?.(before, record),
        undefined,
      );
      expect(reopened().records.load()).toEqual(durable);
    } finally {
      Object.assign(VOLUME_BOUNDS, { unsyncedBytesMax });
    }
  });

  it('reports a missing identity or a corrupt record', () => {
    const { store } = emptyStore();
    expect(() => new RaftStore(store).load()).toThrow(expect.objectContaining({ code: 'TROUPE_RAFT_STORE_DAMAGED' }));
    new RaftStore(store).write(identity);
    store.write({ values: { 'hard-state': plainToBytes({}).slice(0, 1) } });
    expect(() => new RaftStore(store).load()).toThrow(expect.objectContaining({ code: 'TROUPE_RAFT_STORE_DAMAGED' }));
  });

  it('reads the previous format, and upgrades it once a machine runs on it', () => {
    const { store } = emptyStore();
    const { kind: _kind, ...its } = identity;
    store.write({ values: { identity: plainToBytes({ format: 1, ...its }) } });
    const marked = () => plainFromBytes(store.get('identity') as Uint8Array);
    expect(new RaftStore(store).load()).toMatchObject(its);
    expect(marked()).toEqual({ format: 1, ...its });
    new RaftStore(store).runs({ version: 'any', isAccepted: false });
    expect(marked()).toEqual({ format: 2, ...its });
  });

  it('rejects a newer format', () => {
    const { store } = emptyStore();
    const { kind: _kind, ...its } = identity;
    store.write({ values: { identity: plainToBytes({ format: 3, ...its }) } });
    expect(() => new RaftStore(store).load()).toThrow(expect.objectContaining({ code: 'TROUPE_STORAGE_VERSION' }));
  });
});
