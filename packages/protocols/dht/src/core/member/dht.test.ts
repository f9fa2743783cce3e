import type { NodeId } from '@troupe/protocol';
import { checkCore } from '@troupe/protocol/testing';
import { describe, expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import { hashEntry } from '../data/entry.ts';
import type { Context, Operation, Result } from '../data/operations.ts';
import type { DhtRequest, ListReply, ScanReply, SyncReport, TransferProgress } from '../messages/requests.ts';
import { HELD_MAX } from '../state/journal.ts';
import { dht } from './dht.ts';

const put = (key: string, value: string, more = {}): Operation => ({ kind: 'put', key, value, ...more });
const get = (key: string, more = {}): Operation => ({ kind: 'get', key, ...more });
const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `key-${i}`);
const contextIn = (result: Result): Context => (result.kind === 'read' && result.context) || [];
const failed = (code: string): object => ({ kind: 'failed', code });

function filled(cluster: Cluster, count: number): Cluster {
  cluster.batch(
    'n1',
    keys(count).map((key) => put(key, key)),
  );
  cluster.run(5);
  return cluster;
}

function expectOnOwnersOnly(cluster: Cluster, count: number): void {
  for (const key of keys(count)) {
    const holders = cluster.network.ids.filter((id) => cluster.network.isUp(id) && cluster.stored(id, key).length > 0);
    expect(holders, key).toEqual(cluster.replicasOf(key).owners.toSorted());
  }
}

describe('operations', () => {
  it.each(['last-writer', 'siblings'] as const)('stores, reads and deletes any string key (%s)', (conflicts) => {
    const cluster = new Cluster({ layout: { conflicts } });
    for (const key of ['', '__proto__', 'constructor', 'ключ 🔑', '\ud800', 'k'.repeat(4_096)]) {
      expect(cluster.one('n1', get(key))).toMatchObject({ values: [] });
      expect(cluster.one('n2', { kind: 'put', key, value: Uint8Array.of(1, 2) })).toEqual({ kind: 'written' });
      const read = cluster.one('n3', get(key));
      expect(read).toMatchObject({ values: [Uint8Array.of(1, 2)] });
      expect(cluster.one('n4', { kind: 'delete', key, context: contextIn(read) })).toEqual({ kind: 'written' });
      expect(cluster.one('n5', get(key))).toMatchObject({ values: [] });
    }
  });

  it('keeps each key on exactly N distinct owners', () => {
    const cluster = filled(new Cluster({ layout: { points: 1 } }), 100);
    expectOnOwnersOnly(cluster, 100);
    for (const key of keys(100)) expect(new Set(cluster.replicasOf(key).owners).size).toBe(3);
  });

  it('contacts only the first n owners if an operation lowers n', () => {
    const cluster = new Cluster();
    cluster.one('n1', put('a', '1', { n: 1 }));
    cluster.run(5);
    expect(cluster.replicasOf('a').owners.map((id) => cluster.stored(id, 'a'))).toEqual([['1'], [], []]);
  });

  it('splits large batches into several messages', () => {
    const cluster = filled(new Cluster({ settings: { chunkBytes: 100 } }), 50);
    const reads = keys(50).map((key) => get(key));
    expect(cluster.batch('n2', reads)).toMatchObject(keys(50).map((key) => ({ values: [key] })));
  });

  it('lists the live keys of a member page by page', () => {
    const cluster = filled(new Cluster({ members: 3 }), 30);
    cluster.one('n1', { kind: 'delete', key: 'key-11', w: 3 });
    const found: string[] = [];
    for (let cursor: number | null = 0; cursor !== null;) {
      const page: ScanReply = cluster.ask('n1', { kind: 'scan', cursor, limit: 2, prefix: 'key-1' });
      found.push(...page.items.map(({ key }) => key));
      cursor = page.cursor;
    }
    expect(found.sort()).toEqual(keys(30).filter((key) => key.startsWith('key-1') && key !== 'key-11'));
  });

  it('ends a page of a scan by its size in bytes', () => {
    const cluster = new Cluster({ members: 1, layout: { leaves: 256 } });
    cluster.batch(
      'n1',
      keys(20).map((key) => put(key.padEnd(4_000), 'v'.repeat(100_000))),
    );
    cluster.batch(
      'n1',
      keys(200).map((key) => put(`long-${key}`.padEnd(4_000), '')),
    );
    const scanned = cluster.ask<ScanReply>('n1', { kind: 'scan', cursor: 0, limit: 1_000, prefix: 'key' });
    const listed = cluster.ask<ListReply>('n1', {
      kind: 'list',
      cursor: [0, null],
      limit: 1_000,
      prefix: '',
      epoch: 1,
    });
    expect([scanned.items.length, listed.keys.length]).toEqual([3, 66]);
    expect(listed.entries.map((entry) => entry[2])).toEqual(listed.keys.map(() => ''));
  });

  it('keeps the rules of cores', () => {
    const settings = { antiEntropyTicks: 20, purgeTicks: 20 };
    const layout = { conflicts: 'siblings', partitions: 2, leaves: 2 } as const;
    const cluster = filled(new Cluster({ members: 3, spares: 1, record: true, settings, layout }), 3);
    cluster.one('n2', { kind: 'delete', key: 'key-0', context: contextIn(cluster.one('n2', get('key-0'))) });
    cluster.run(50);
    cluster.command({ kind: 'join', store: 'test', member: { id: 'n4' } });
    cluster.settle();
    expect(() => checkCore(dht, cluster.network.runs)).not.toThrow();
  });
});

describe('siblings', () => {
  const layout = { conflicts: 'siblings' } as const;

  it('keeps two siblings while two clients overwrite their own reads in turn (dht-9)', () => {
    const cluster = new Cluster({ members: 3, layout });
    const contexts: Context[] = [[], []];
    for (let i = 0; i < 40; i++) {
      cluster.one('n1', put('a', `v${i}`, { context: contexts[i % 2] }));
      contexts[i % 2] = contextIn(cluster.one('n1', get('a')));
    }
    expect(cluster.one('n2', get('a'))).toMatchObject({ values: ['v39', 'v38'], context: [[expect.any(String), 40]] });
  });

  it('rejects a write beyond the sibling limit until the conflict is resolved', () => {
    const cluster = new Cluster({ members: 3, layout, settings: { siblingsMax: 2 } });
    const results = cluster.batch('n1', [put('a', '1'), put('a', '2'), put('a', '3')]);
    expect(results).toMatchObject([{ kind: 'written' }, { kind: 'written' }, failed('TROUPE_DHT_TOO_MANY_SIBLINGS')]);
    cluster.one('n2', put('a', '1+2', { context: contextIn(cluster.one('n2', get('a'))) }));
    expect(cluster.one('n3', get('a'))).toMatchObject({ values: ['1+2'] });
  });

  it('repairs a conflict once and keeps its whole version vector (dht-15)', () => {
    const cluster = new Cluster({ members: 3, layout });
    for (const id of ['n1', 'n2', 'n3']) {
      cluster.isolate(id);
      cluster.one(id, put('a', id, { w: 1 }));
    }
    cluster.isolate();
    const reads = [1, 2, 3].map(() => cluster.one('n1', get('a', { r: 3 })));
    expect(reads.map((read) => contextIn(read).length)).toEqual([3, 3, 3]);
    expect(cluster.status('n1').counters.readRepairs).toBe(1);
  });
});

describe('failures', () => {
  it('stores a hint for an unreachable owner and delivers it after healing', () => {
    const cluster = new Cluster();
    const { owners, fallbacks } = cluster.replicasOf('a');
    const [first, second, third] = owners as [NodeId, NodeId, NodeId];
    cluster.isolate(second, third);
    expect(cluster.one(first, put('a', '1', { level: 'causal' }))).toMatchObject(failed('TROUPE_DHT_UNAVAILABLE'));
    expect(cluster.one(first, put('a', '1', { w: 3 }))).toEqual({ kind: 'written' });
    expect(cluster.one(first, get('a'))).toMatchObject({ values: ['1'] });
    expect(cluster.one(first, get('a', { r: 2 }))).toMatchObject(failed('TROUPE_DHT_UNAVAILABLE'));
    expect(fallbacks.map((id) => cluster.status(id).hints)).toEqual([1, 1]);
    cluster.isolate();
    cluster.run(30);
    expect([second, third, ...fallbacks].map((id) => cluster.stored(id, 'a'))).toEqual([['1'], ['1'], [], []]);
  });

  it('delivers hints over links whose round trip takes many retry periods', () => {
    const cluster = new Cluster({ settings: { retryTicks: 1, timeoutTicks: 200 } });
    const { owners, fallbacks } = cluster.replicasOf('a');
    const fallback = fallbacks[0] as NodeId;
    cluster.isolate(...owners);
    expect(cluster.one(fallback, put('a', '1'))).toEqual({ kind: 'written' });
    cluster.network.faults = { ...cluster.network.faults, delayMax: 80 };
    cluster.isolate();
    cluster.run(400);
    expect(cluster.status(fallback).hints).toBe(0);
  });

  it('falls back without a failure detector, and fails without effect if that is not allowed', () => {
    for (const sloppy of [true, false]) {
      const cluster = new Cluster({ settings: { sloppy } });
      const [first, ...others] = cluster.replicasOf('a').owners as [NodeId, ...NodeId[]];
      for (const id of others) cluster.network.crash(id);
      expect(cluster.one(first, put('a', '1'))).toMatchObject(
        sloppy ? { kind: 'written' } : failed('TROUPE_DHT_UNAVAILABLE'),
      );
      expect(cluster.one(first, get('a'))).toMatchObject(sloppy ? { values: ['1'] } : failed('TROUPE_DHT_UNAVAILABLE'));
      expect(cluster.stored(first, 'a')).toEqual(sloppy ? ['1'] : []);
    }
  });

  it.each([
    ['continue', { kind: 'read' }, { kind: 'written' }],
    ['read-only', { kind: 'read' }, failed('TROUPE_DHT_PARTITIONED')],
    ['fail-fast', failed('TROUPE_DHT_PARTITIONED'), failed('TROUPE_DHT_PARTITIONED')],
    ['wait', failed('TROUPE_DHT_PARTITIONED'), failed('TROUPE_DHT_PARTITIONED')],
  ] as const)('applies the strategy %s only on the minority side', (partitionStrategy, read, write) => {
    const cluster = new Cluster({ settings: { partitionStrategy } });
    const { owners, fallbacks } = cluster.replicasOf('a');
    cluster.isolate(owners[0] as NodeId, fallbacks[0] as NodeId);
    expect(cluster.batch(owners[0] as NodeId, [get('a'), put('a', '1')])).toMatchObject([read, write]);
    expect(cluster.one(owners[1] as NodeId, put('a', '2'))).toEqual({ kind: 'written' });
  });

  it('reports diverging replicas with check, and fixes them with repair', () => {
    const cluster = new Cluster({ members: 3, settings: { chunkBytes: 100 } });
    cluster.isolate('n3');
    filled(cluster, 150);
    expect(cluster.ask('n3', { kind: 'check' })).toMatchObject({ behind: 0, unreachable: ['n1', 'n2'] });
    cluster.isolate();
    const report = cluster.ask<SyncReport>('n3', { kind: 'check' });
    expect([report.behind, report.samples.length, cluster.status('n3').keys]).toEqual([300, 100, 0]);
    expect(cluster.ask('n3', { kind: 'repair' })).toMatchObject({ behind: 150, unreachable: [] });
    for (const id of ['n1', 'n2', 'n3']) expect(cluster.ask(id, { kind: 'check' })).toMatchObject({ behind: 0 });
  });

  it('keeps tombstones while a member is unreachable, and purges them afterwards', () => {
    const cluster = filled(new Cluster({ settings: { purgeTicks: 20, chunkBytes: 200 } }), 60);
    const total = (field: 'keys' | 'tombstones'): number =>
      cluster.network.ids.reduce((sum, id) => sum + cluster.status(id)[field], 0);
    cluster.isolate('n5');
    cluster.batch(
      'n1',
      keys(60).map((key) => ({ kind: 'delete', key })),
    );
    cluster.run(500);
    expect(total('tombstones')).toBe(180);
    cluster.isolate();
    cluster.run(500);
    expect([total('tombstones'), total('keys')]).toEqual([0, 0]);
  });

  it.each<[string, DhtRequest]>([
    ['anti-entropy', { kind: 'repair' }],
    ['read repair', { kind: 'batch', operations: [get('key-0', { r: 3 })], token: 0, epoch: 0 }],
  ])('does not copy a purged tombstone back from a slow member by %s', (_, request) => {
    const cluster = filled(new Cluster({ members: 3, settings: { purgeTicks: 200 } }), 1);
    const { network } = cluster;
    const tombstones = (): number[] => network.ids.map((id) => network.state(id).store.tombstones.size);
    network.connected = (from, to) => to !== 'n3' || network.state(from).purge?.phase !== 'remove';
    cluster.one('n1', { kind: 'delete', key: 'key-0' });
    cluster.run(250);
    cluster.ask('n2', request);
    cluster.run(5);
    expect(tombstones()).toEqual([0, 0, 1]);
    network.connected = () => true;
    cluster.run(30);
    expect(tombstones()).toEqual([0, 0, 0]);
  });

  it('purges at the normal interval while only other members than the leader have tombstones', () => {
    const cluster = new Cluster({ members: 2, layout: { n: 1 }, settings: { purgeTicks: 20 } });
    const key = keys(20).find((each) => cluster.replicasOf(each).owners[0] === 'n2') as string;
    for (let round = 0; round < 10; round++) {
      cluster.one('n2', { kind: 'delete', key });
      cluster.run(100);
      expect(cluster.status('n2').counters.tombstonesPurged).toBe(round + 1);
    }
  });

  it('keeps acknowledged writes when every member restarts from its records', () => {
    const cluster = filled(new Cluster(), 40);
    for (const id of cluster.network.ids) cluster.network.crash(id);
    for (const id of cluster.network.ids) cluster.network.restart(id);
    expectOnOwnersOnly(cluster, 40);
    expect(cluster.ring.epoch).toBe(1);
  });

  it('refills in-memory members that restart one after another (dht-16)', () => {
    const cluster = filled(new Cluster({ settings: { durable: false } }), 40);
    for (const id of cluster.network.ids) {
      cluster.network.crash(id);
      cluster.network.restart(id);
      expect(cluster.one(id, get('key-0'))).toMatchObject(failed('TROUPE_DHT_UNAVAILABLE'));
      cluster.run(5);
      cluster.settle();
    }
    expectOnOwnersOnly(cluster, 40);
  });
});

describe('ring changes', () => {
  it('moves keys when members join, leave and are removed', () => {
    const cluster = filled(new Cluster({ members: 1, spares: 5 }), 100);
    for (const id of ['n2', 'n3', 'n4', 'n5', 'n6']) cluster.command({ kind: 'join', store: 'test', member: { id } });
    cluster.settle();
    expectOnOwnersOnly(cluster, 100);
    cluster.command({ kind: 'leave', id: 'n2' }, 'n2');
    expect(cluster.status('n2').role).toBe('leaving');
    cluster.settle();
    expect(cluster.status('n2')).toMatchObject({ role: 'outside', keys: 0 });
    cluster.network.crash('n3' as NodeId);
    cluster.command({ kind: 'remove', id: 'n3' });
    cluster.settle();
    expectOnOwnersOnly(cluster, 100);
  });

  it('resends a lost transfer request although the timeout is only one retry period', () => {
    const cluster = filled(new Cluster({ members: 3, spares: 1, settings: { timeoutTicks: 10 } }), 20);
    cluster.isolate('n4');
    cluster.command({ kind: 'join', store: 'test', member: { id: 'n4' } }, 'n4');
    cluster.run(30);
    cluster.isolate();
    cluster.settle();
    expectOnOwnersOnly(cluster, 20);
  });

  it('does not let a member leave before it has delivered its hints (dht-3)', () => {
    const cluster = new Cluster();
    const { owners, fallbacks } = cluster.replicasOf('a');
    const fallback = fallbacks[0] as NodeId;
    cluster.ask(fallback, { kind: 'suspect', members: owners });
    expect(cluster.one(fallback, put('a', '1', { w: 1, n: 1 }))).toEqual({ kind: 'written' });
    cluster.command({ kind: 'leave', id: fallback });
    cluster.run(300);
    expect(cluster.status(fallback)).toMatchObject({ role: 'leaving', hints: 1 });
    cluster.isolate();
    cluster.settle();
    expect(owners.map((id) => cluster.stored(id, 'a'))).toEqual([['1'], ['1'], ['1']]);
  });

  it.each([
    [2, 'is removed'],
    [3, 'is removed'],
    [2, 'loses its data'],
    [3, 'loses its data'],
  ])('copies a hint to all %i new owners when the only owner with the write %s (dht-20)', (n, fate) => {
    const cluster = new Cluster({ layout: { n }, settings: { durable: false } });
    const { owners, fallbacks } = cluster.replicasOf('a');
    const [owner, stale] = owners as [NodeId, NodeId];
    const fallback = fallbacks[0] as NodeId;
    cluster.isolate(owner, fallback);
    expect(cluster.one(owner, put('a', '1'))).toEqual({ kind: 'written' });
    expect(cluster.network.ids.filter((id) => cluster.stored(id, 'a').length > 0)).toEqual([owner, fallback].sort());
    cluster.network.crash(owner);
    // Either change makes the fallback an owner before it can hand off the hint.
    if (fate === 'is removed') cluster.command({ kind: 'remove', id: owner }, fallback);
    else {
      cluster.command({ kind: 'leave', id: stale }, fallback);
      cluster.network.restart(owner);
    }
    cluster.isolate();
    cluster.settle();
    const after = cluster.replicasOf('a').owners;
    expect(after).toContain(fallback);
    expect(after.map((id) => cluster.stored(id, 'a'))).toEqual(Array(n).fill(['1']));
  });

  it('ends a transition after an owner that never answers is removed', () => {
    const cluster = filled(new Cluster(), 40);
    cluster.network.crash('n4' as NodeId);
    cluster.command({ kind: 'leave', id: 'n5' });
    cluster.run(300);
    expect(cluster.ring.next).not.toBeNull();
    cluster.command({ kind: 'remove', id: 'n4' });
    cluster.settle();
    expectOnOwnersOnly(cluster, 40);
  });

  it('discards the records of a removed member that is added again', () => {
    const cluster = filled(new Cluster({ members: 3, settings: { purgeTicks: 20 } }), 1);
    cluster.network.crash('n3' as NodeId);
    cluster.command({ kind: 'remove', id: 'n3' });
    cluster.settle();
    cluster.one('n1', { kind: 'delete', key: 'key-0' });
    cluster.run(100);
    expect(cluster.status('n1').tombstones).toBe(0);
    cluster.command({ kind: 'join', store: 'test', member: { id: 'n3' } });
    cluster.network.restart('n3' as NodeId);
    cluster.settle();
    expect(cluster.one('n3', get('key-0', { r: 3 }))).toMatchObject({ values: [] });
  });

  it('pulls one chunk for each request of a paced transfer', () => {
    const settings = { pacedTransfers: true, chunkBytes: 200 };
    const cluster = filled(new Cluster({ members: 1, spares: 1, settings }), 100);
    cluster.command({ kind: 'join', store: 'test', member: { id: 'n2' } });
    cluster.run(200);
    let progress = cluster.status('n2').transfer;
    expect(progress).toMatchObject({ total: 16, keys: 0 });
    while (progress.done < progress.total) {
      const before = progress.bytes;
      progress = cluster.ask<TransferProgress>('n2', { kind: 'transfer' });
      expect(progress.bytes - before).toBeLessThan(240);
    }
    expect(progress.keys).toBe(100);
    cluster.settle();
    expect(cluster.status('n2')).toMatchObject({ role: 'active', keys: 100 });
  });
});

it('gives versions with equal stamps different hashes, whichever start of a member has reserved them', () => {
  const { network } = new Cluster({ members: 1 });
  const id = network.ids[0] as NodeId;
  const hashes = Array.from({ length: 200 }, () => {
    network.crash(id);
    network.restart(id);
    return hashEntry(0, [1, network.state(id).nextId, '']);
  });
  expect(new Set(hashes).size).toBe(hashes.length);
});

it('acknowledges a reserved write, and declines new requests, while too many replies wait for the disk', () => {
  const cluster = new Cluster({ members: 1, settings: { durable: true } });
  const { network, ring } = cluster;
  const id = network.ids[0] as NodeId;
  const reserve = { kind: 'reserve', epoch: ring.epoch, token: 0 } as const;
  const fetch = { kind: 'fetch', epoch: ring.epoch, keys: ['a'], compared: [], large: false, durable: true } as const;
  const write = { stamp: 1, writer: 1, now: 0, counted: 0, options: null, offsets: [0], keys: ['a'], values: ['1'] };
  for (const reply of [cluster.ask(id, reserve), cluster.ask(id, reserve)]) {
    if (reply.kind === 'reserved') network.request(id, { kind: 'store', reservation: reply.reservation, ...write });
    if (network.state(id).journal.writing?.held.length === 1)
      for (let i = 0; i < HELD_MAX.value; i++) network.request(id, fetch);
  }
  network.request(id, reserve);
  network.run(5);
  const kinds = network.log.flatMap((seen) => (seen.kind === 'reply' ? [seen.reply.kind] : []));
  expect(kinds.filter((kind) => kind !== 'fetched')).toEqual(['declined', 'declined', 'stored', 'stored']);
});
