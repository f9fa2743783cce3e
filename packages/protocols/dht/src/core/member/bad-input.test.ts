import { CoreDriver, type NodeId, type Ticks } from '@troupe/protocol';
import { describe, expect, it } from 'vitest';
import { Cluster } from '../cluster.fixture.ts';
import { type Operation, VALUE_LENGTH_MAX } from '../data/operations.ts';
import { type DhtOptions, settingsOf } from '../data/options.ts';
import type { DhtMessage } from '../messages/messages.ts';
import type { DhtRequest } from '../messages/requests.ts';
import { createRing } from '../ring/ring.ts';
import { dht } from './dht.ts';

const ring = createRing({ store: 'test', partitions: 4 }, ['n1', 'n2']);
const self = 'n1' as NodeId;
const withCode = (code: string): Error => expect.objectContaining({ code });

describe('operations and requests', () => {
  const cluster = new Cluster({ layout: { strongPrefixes: ['lock:'] } });

  it.each([
    [{ kind: 'get', key: 'a', r: 4 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'get', key: 'a', n: 1, r: 2 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'get', key: 'a', n: 4 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'put', key: 'a', value: '', w: 4 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'put', key: 'a', value: '', w: 0.5 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'get', key: 'a', level: 'serializable' }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'get', key: 1 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'put', key: 'a', value: 1 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'put', key: 'a', value: '', context: [['x', -1]] }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'append', key: 'a' }, 'TROUPE_DHT_INVALID'],
    [null, 'TROUPE_DHT_INVALID'],
    [{ kind: 'get', key: 'k'.repeat(4_097) }, 'TROUPE_DHT_TOO_LARGE'],
    [{ kind: 'put', key: 'a', value: 'v'.repeat(VALUE_LENGTH_MAX + 1) }, 'TROUPE_DHT_TOO_LARGE'],
    [{ kind: 'put', key: 'a', value: '', level: 'strong' }, 'TROUPE_DHT_WRONG_LEVEL'],
    [{ kind: 'compare-and-set', key: 'a', expected: null, value: '' }, 'TROUPE_DHT_WRONG_LEVEL'],
    [{ kind: 'put', key: 'lock:a', value: '', level: 'eventual' }, 'TROUPE_DHT_WRONG_LEVEL'],
    [{ kind: 'put', key: 'lock:a', value: '' }, 'TROUPE_DHT_WRONG_LEVEL'],
  ])('rejects invalid operation %# and runs the rest of its batch', (operation, code) => {
    const results = cluster.batch('n1', [operation as Operation, { kind: 'get', key: 'a', r: 3 }]);
    expect(results).toMatchObject([{ code }, { values: [] }]);
  });

  it.each([
    [null, 'TROUPE_DHT_INVALID'],
    [{ kind: 'compact' }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'batch', operations: [], token: Number.NaN, epoch: 1 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'scan', cursor: -1, limit: 1 }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'suspect', members: 'n2' }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'ring', ring: { ...ring, members: [] } }, 'TROUPE_DHT_INVALID'],
    [{ kind: 'ring', ring: { ...createRing({ store: 'other' }, ['n1']), epoch: 9 } }, 'TROUPE_DHT_WRONG_RING'],
  ])('rejects invalid request %#', (request, code) => {
    expect(cluster.ask('n1', request as DhtRequest)).toMatchObject({ kind: 'failed', code });
  });

  it('keeps serving after a session token from the far future', () => {
    cluster.ask('n1', { kind: 'batch', operations: [], token: Number.MAX_SAFE_INTEGER, epoch: 1 });
    for (const value of ['1', '2']) cluster.one('n1', { kind: 'put', key: 'b', value });
    expect(cluster.one('n2', { kind: 'get', key: 'b' })).toMatchObject({ values: ['2'] });
  });
});

describe('options and rings', () => {
  it.each([
    { r: 4 },
    { w: 4 },
    { w: 0 },
    { level: 'strong' },
    { partitionStrategy: 'retry' },
    { sloppy: 1 },
    { ring: {} },
  ])('rejects the options %j', (options) =>
    expect(() => settingsOf({ ring, ...(options as object) })).toThrow(withCode('TROUPE_DHT_INVALID')),
  );

  it('rejects an invalid layout or member list', () => {
    expect(() => createRing({ store: 's', n: 0 }, ['a'])).toThrow(withCode('TROUPE_DHT_INVALID'));
    expect(() => createRing({ store: 's' }, [])).toThrow(withCode('TROUPE_DHT_INVALID'));
    expect(() => createRing({ store: 's' }, [{ id: 'a', weight: -1 }])).toThrow(withCode('TROUPE_DHT_INVALID'));
    expect(() => createRing({ store: 's' }, ['a', 'a'])).toThrow(withCode('TROUPE_DHT_DUPLICATE_MEMBER'));
  });

  it('rejects invalid ring changes and keeps the epoch', () => {
    const cluster = new Cluster({ members: 1 });
    const results = [
      cluster.command({ kind: 'join', store: 'test', member: { id: 'n1' } }),
      cluster.command({ kind: 'join', store: 'other', member: { id: 'n2' } }),
      cluster.command({ kind: 'leave', id: 'n2' }),
      cluster.command({ kind: 'remove', id: 'n1' }),
    ];
    const codes = [
      'TROUPE_DHT_DUPLICATE_MEMBER',
      'TROUPE_DHT_WRONG_RING',
      'TROUPE_DHT_NOT_MEMBER',
      'TROUPE_DHT_INVALID',
    ];
    expect(results).toMatchObject(codes.map((code) => ({ code })));
    expect(cluster.ring.epoch).toBe(1);
  });

  it('rejects the records of another member or layout', () => {
    const start = (options: Partial<DhtOptions>): unknown =>
      dht.init(
        { self, nodes: [], ring, ...options },
        { meta: { self, incarnation: 0, ring, generation: 0, clock: 0 }, entries: new Map() },
      );
    expect(() => start({ self: 'n2' as NodeId })).toThrow(withCode('TROUPE_DHT_WRONG_RING'));
    expect(() => start({ ring: createRing({ store: 'test' }, ['n1']) })).toThrow(withCode('TROUPE_DHT_WRONG_RING'));
  });
});

it('counts and drops malformed peer messages', () => {
  const sent: unknown[] = [];
  const ignore = (): void => {};
  const host = { choose: () => 0, setTimer: ignore, cancelTimer: ignore, persist: ignore, apply: ignore };
  const driver = new CoreDriver(
    dht,
    { self, nodes: [], ring, durable: false },
    { ...host, reply: ignore, indicate: ignore, request: ignore, send: (_, message) => sent.push(message) },
  );
  driver.start(0 as Ticks, false);
  sent.length = 0;
  const body = { kind: 'write', id: 1, indexes: [0], keys: ['a'], entries: [[1, 1, 'v']] };
  const valid = { version: 1, store: 'test', epoch: 1, generation: 0, clock: 1, body };
  const bodies = [
    null,
    { ...body, kind: 'unknown' },
    { ...body, keys: [] },
    { ...body, keys: new Array(1) },
    { ...body, entries: [[1, 1, {}]] },
    { ...body, entries: [[['actor', 1, ['v']]]] },
    { kind: 'ring', ring: { ...ring, epoch: 2, next: [] } },
    { kind: 'pull', id: 1, partition: 4, hashes: [], cursor: [0, null] },
  ];
  const malformed = [null, 'text', { ...valid, version: 2 }, ...bodies.map((bad) => ({ ...valid, body: bad }))];
  for (const message of [...malformed, { ...valid, store: 'other' }]) {
    driver.message(0 as Ticks, 'n2' as NodeId, message as DhtMessage);
  }
  driver.message(0 as Ticks, 'n9' as NodeId, valid as unknown as DhtMessage);
  expect(Object.fromEntries(driver.ignored)).toEqual({
    'malformed message': malformed.length,
    'message from another ring': 1,
    'message from outside the ring': 1,
  });
  expect(sent).toEqual([]);
  driver.message(0 as Ticks, 'n2' as NodeId, valid as unknown as DhtMessage);
  expect(sent).toMatchObject([{ body: { kind: 'written' } }]);
});
