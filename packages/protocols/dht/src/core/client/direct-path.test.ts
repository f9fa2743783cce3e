import type { NodeId } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import { STAMPS_PER_TICK } from '../data/entry.ts';
import type { Operation, Result } from '../data/operations.ts';
import type { DhtRequest } from '../messages/requests.ts';
import { type BatchOutcome, DhtClient } from './client.ts';
import type { DirectOutcome } from './direct-path.ts';

const FUTURE = 1e9 * STAMPS_PER_TICK;
const put = (value: string, more = {}): Operation => ({ kind: 'put', key: 'a', value, ...more });
const GET: Operation = { kind: 'get', key: 'a' };

/** Decides what becomes of a request. `deliver` passes it to the member and returns the reply. */
type Network = (request: DhtRequest, deliver: () => DirectOutcome, member: NodeId) => DirectOutcome;

/** Returns the time that a request and its reply take. */
type Latency = (request: DhtRequest, member: NodeId) => number;

/** A client whose requests reach the cluster one at a time. */
function clientOf(cluster: Cluster, network: Network = (_, deliver) => deliver(), latency: Latency = () => 1) {
  const events: { at: number; action: () => void }[] = [];
  const sent: string[] = [];
  let now = 0;
  const after = (ticks: number, action: () => void): void => void events.push({ at: now + ticks, action });
  const send = (member: NodeId, request: DhtRequest, done: (outcome: DirectOutcome) => void): void => {
    sent.push(request.kind);
    after(latency(request, member), () => done(network(request, () => cluster.ask(member, request), member)));
  };
  const client = new DhtClient(cluster.ring, {
    now: () => now,
    after,
    send: (member, request, done) => send(member, request, (outcome) => done(outcome as BatchOutcome)),
    direct: { settings: { level: 'eventual', r: 2, w: 2, sloppy: true }, send },
    strong: () => expect.unreachable(),
  });
  const run = (...operations: Operation[]): Result[] => {
    const results: Result[] = [];
    sent.length = 0;
    for (const [i, operation] of operations.entries()) client.submit(operation, (result) => (results[i] = result));
    for (let event = events.shift(); event !== undefined; event = events.sort((a, b) => a.at - b.at).shift()) {
      now = event.at;
      event.action();
    }
    return results;
  };
  return { client, sent, run, after, now: () => now };
}

it('uses no coordinator in a healthy store, and keeps the order of the writes of one turn', () => {
  const { run, sent } = clientOf(new Cluster());
  expect(run(put('2'), put('1'))).toEqual([{ kind: 'written' }, { kind: 'written' }]);
  expect(sent).toEqual(['reserve', 'reserve', 'reserve', 'store', 'store', 'store']);
  expect(run(GET)).toMatchObject([{ values: ['1'] }]);
  expect(sent).toEqual(['fetch', 'fetch']);
});

it('does not count a member that has stored only other keys of the round', () => {
  const cluster = new Cluster();
  const { owners } = cluster.replicasOf('a');
  const { run } = clientOf(cluster, ({ kind }, deliver, member) =>
    kind === 'store' && owners.includes(member) ? 'no-reply' : deliver(),
  );
  const others = Array.from({ length: 20 }, (_, i) => put('2', { key: `other-${i}` }));
  expect(run(put('1'), ...others)[0]).toMatchObject({ code: 'TROUPE_DHT_OUTCOME_UNKNOWN' });
});

it('has a coordinator repair replicas that disagree', () => {
  const cluster = new Cluster();
  const { run, sent } = clientOf(cluster);
  run(put('1', { n: 1, w: 1 }));
  expect(run({ ...GET, r: 3 })).toMatchObject([{ values: ['1'] }]);
  expect(sent.at(-1)).toBe('batch');
  cluster.run(5);
  expect(cluster.replicasOf('a').owners.map((id) => cluster.stored(id, 'a'))).toEqual([['1'], ['1'], ['1']]);
});

describe('with slow replicas', () => {
  const LARGE = 'x'.repeat(2 ** 20);

  function filled(value: string, keys = ['a']): Cluster {
    const cluster = new Cluster({ members: 3 });
    clientOf(cluster).run(...keys.map((key) => put(value, { key })));
    return cluster;
  }

  it('does not retry while all are equally slow', () => {
    const { run, sent } = clientOf(filled('1'), undefined, () => 350);
    expect(run(GET, put('2', { key: 'b' }))).toMatchObject([{ values: ['1'] }, { kind: 'written' }]);
    expect(sent.toSorted().join()).toBe('fetch,fetch,reserve,reserve,reserve,store,store,store');
  });

  it('takes a late reply if it arrives before the result of the retry', () => {
    const latency: Latency = ({ kind }) => (kind === 'fetch' ? 600 : 5_000);
    const { client, run, now } = clientOf(filled('1'), undefined, latency);
    const answeredAt: number[] = [];
    client.submit(GET, () => answeredAt.push(now()));
    run();
    expect(answeredAt).toEqual([600]);
  });

  it('transfers each large value once, and one at a time', () => {
    const keys = ['a', 'b', 'c', 'd'];
    const transfers: number[] = [];
    const network: Network = (_, deliver) => {
      const reply = deliver();
      if (typeof reply !== 'string' && reply.kind === 'fetched') transfers.push(...reply.values.map(() => now()));
      return reply;
    };
    const latency: Latency = (request) => (request.kind === 'fetch' && request.large && request.keys.length ? 800 : 1);
    const { run, sent, now } = clientOf(filled(LARGE, keys), network, latency);
    const results = run(...keys.map((key) => ({ ...GET, key })));
    expect(results.map((result) => result.kind === 'read' && result.values[0] === LARGE)).toEqual(keys.map(() => true));
    expect(sent).not.toContain('batch');
    expect(transfers).toHaveLength(keys.length);
    expect(transfers.at(-1)).toBeGreaterThan(1_600);
  });

  it.each(['n1', 'n2', 'n3'])('waits only once for %s while it is paused', (paused) => {
    const latency: Latency = (_, member) => (member === paused ? 10_000 : 1);
    const { client, run, after, now } = clientOf(filled('1'), undefined, latency);
    const waits: number[] = [];
    for (let i = 0; i < 20; i++) {
      after(200 * i, () => {
        const start = now();
        client.submit(i % 2 === 0 ? GET : put('1'), ({ kind }) => waits.push(kind === 'failed' ? NaN : now() - start));
      });
    }
    run();
    expect(waits.filter((wait) => wait < 5)).toHaveLength(19);
    expect(Math.max(...waits)).toBeLessThan(110);
  });
});

describe('after a write with a stamp from the future that one replica missed', () => {
  function prepared(missing: number): Cluster {
    const cluster = new Cluster();
    const absent = cluster.replicasOf('a').owners[missing];
    const { client, run } = clientOf(cluster, (request, deliver, member) => {
      if (member !== absent) return deliver();
      return request.kind === 'store' ? 'no-reply' : cluster.ask(member, { ...request, token: 0 } as DhtRequest);
    });
    client.resume(FUTURE);
    expect(run(put('earlier'))).toEqual([{ kind: 'written' }]);
    return cluster;
  }

  it.each([0, 1, 2])('a write by another client wins (replica %i)', (missing) => {
    const cluster = prepared(missing);
    expect(clientOf(cluster).run(put('later'))).toEqual([{ kind: 'written' }]);
    expect(cluster.one('n1', { ...GET, r: 3 })).toMatchObject({ values: ['later'] });
  });

  it.each(['n1', 'n2', 'n3', 'n4', 'n5'])('a delete that %s coordinates wins', (coordinator) => {
    const cluster = prepared(0);
    expect(cluster.one(coordinator, { kind: 'delete', key: 'a' })).toEqual({ kind: 'written' });
    expect(cluster.one('n1', { ...GET, r: 3 })).toMatchObject({ values: [] });
  });
});

describe('a write whose second round fails', () => {
  it.each([1, 3])('has an unknown outcome, and is not repeated, if %i replicas may have stored it', (count) => {
    const cluster = new Cluster();
    let stores = 0;
    const { run, sent } = clientOf(cluster, (request, deliver) => {
      if (request.kind !== 'store') return deliver();
      if (++stores > count) return 'not-sent';
      deliver();
      return 'no-reply';
    });
    expect(run(put('1'))).toMatchObject([{ code: 'TROUPE_DHT_OUTCOME_UNKNOWN' }]);
    expect(sent).not.toContain('batch');
    expect(cluster.one('n1', { ...GET, r: 3 })).toMatchObject({ values: ['1'] });
  });

  it('goes to a coordinator if its reservations have timed out', () => {
    const cluster = new Cluster();
    const { run, sent } = clientOf(cluster, (request, deliver) => {
      if (request.kind === 'store') cluster.run(150);
      return deliver();
    });
    expect(run(put('1'))).toEqual([{ kind: 'written' }]);
    expect(sent.at(-1)).toBe('batch');
  });

  it('reaches the new owners if the ring has changed since its first round', () => {
    const cluster = new Cluster({ members: 1, spares: 2 });
    const { run } = clientOf(cluster, (request, deliver) => {
      if (request.kind !== 'store') return deliver();
      for (const id of ['n2', 'n3']) cluster.command({ kind: 'join', store: 'test', member: { id } });
      cluster.settle();
      return deliver();
    });
    expect(run(put('1'))).toEqual([{ kind: 'written' }]);
    cluster.run(5);
    expect(['n1', 'n2', 'n3'].map((id) => cluster.stored(id, 'a'))).toEqual([['1'], ['1'], ['1']]);
  });
});

it.each([30, 300])('does not bring back a deleted key with a write that arrives %i ticks late', (delay) => {
  const cluster = new Cluster({ members: 3, settings: { purgeTicks: 10 } });
  const late: DhtRequest[] = [];
  const { run } = clientOf(cluster, (request, deliver, member) => {
    if (request.kind !== 'store' || member !== 'n3') return deliver();
    late.push(request);
    return 'no-reply';
  });
  expect(run(put('1'))).toEqual([{ kind: 'written' }]);
  cluster.one('n1', { kind: 'delete', key: 'a' });
  cluster.run(delay);
  // The purge waits for the reservation until it times out.
  expect(cluster.status('n3').tombstones).toBe(delay < 100 ? 1 : 0);
  expect(cluster.ask('n3', late[0] as DhtRequest).kind).toBe(delay < 100 ? 'stored' : 'declined');
  expect(cluster.one('n1', { ...GET, r: 3 })).toMatchObject({ values: [] });
});

it('rejects malformed requests from a client', () => {
  const cluster = new Cluster();
  const store = { kind: 'store', reservation: 0, stamp: 1, writer: 1, now: 0, counted: 0, options: null };
  const requests = [
    { kind: 'fetch', epoch: 1, keys: [7], compared: [] },
    { kind: 'reserve', epoch: 1, token: -1 },
    { ...store, offsets: [0], keys: ['a', 'b'], values: ['1'] },
    { ...store, offsets: [0], keys: [7], values: ['1'] },
    { ...store, offsets: [0], keys: ['a'], values: ['1'], options: [{ ttl: 'long' }] },
    { kind: 'list', cursor: 0, limit: 1, prefix: '' },
  ];
  for (const request of requests)
    expect(cluster.ask('n1', request as never)).toMatchObject({ code: 'TROUPE_DHT_INVALID' });
});
