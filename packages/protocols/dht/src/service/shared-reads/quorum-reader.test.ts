import type { Effects, Event, NodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { MESSAGE_VERSION } from '../../core/messages/messages.ts';
import {
  createRing,
  type Dht,
  type DhtState,
  dht,
  type OperationOptions,
  type Register,
  settingsOf,
} from '../../index.ts';
import { type ShareReply, withReadTable } from './publisher.ts';
import { QuorumReader } from './quorum-reader.ts';
import { ReadTable } from './read-table.ts';

const core = withReadTable(dht);
const nodes = ['a', 'b'] as NodeId[];
const ring = createRing({ store: 'test', n: 2, partitions: 4 }, nodes);
const CAUSAL = { level: 'causal' } as const;

/** Two durable replicas whose events the test delivers, and a reader whose clock is 10 ticks behind theirs. */
function setUp() {
  const states = new Map(
    nodes.map((self) => [self, core.init({ self, nodes, ring, partitionStrategy: 'fail-fast' }, undefined)]),
  );
  let reply: unknown;
  const ignore = () => 0;
  const effects = { send: ignore, setTimer: ignore, persist: ignore, indicate: ignore, choose: ignore };
  const out = { ...effects, reply: (_: unknown, value: unknown) => (reply = value) } as unknown as Effects<Dht>;
  const deliver = (event: object, members = nodes): void => {
    for (const id of members) core.step(states.get(id) as DhtState, { now: 10, ...event } as Event<Dht>, out);
  };
  const request = (request: object, members = nodes) => deliver({ kind: 'request', id: 1, request }, members);
  const write = (entry: Register, members = nodes): void => {
    const body = { kind: 'write', id: 1, indexes: [0], keys: ['k'], entries: [entry] };
    const message = {
      version: MESSAGE_VERSION,
      store: 'test',
      epoch: ring.epoch,
      generation: 0,
      clock: entry[0],
      body,
    };
    deliver({ kind: 'message', from: 'a', message }, members);
  };
  const session = { ring, token: 0, resume: (token: number) => (session.token = token) };
  const reader = new QuorumReader(session, settingsOf({ ring }), {
    retryTicks: 1,
    open(member, done) {
      request({ kind: 'share', isSmall: true }, [member]);
      done({ table: new ReadTable((reply as ShareReply).buffer), clockOffset: 10 });
    },
  });
  const get = (options: OperationOptions = {}, now = 0) =>
    reader.read({ kind: 'get', key: 'k', ...options }, now)?.values;
  deliver({ kind: 'start', restarted: false });
  deliver({ kind: 'persisted' });
  get();
  return { deliver, request, write, get, session };
}

it('needs the same version from a quorum, and advances the session token', () => {
  const { write, get, session } = setUp();
  write([7, 1, 'one']);
  expect([get(), session.token]).toEqual([['one'], 7]);
  write([8, 1, 'two'], nodes.slice(1));
  expect(get()).toBeUndefined();
  expect(get({ level: 'weak' })).toHaveLength(1);
});

it('returns a version at a monotonic level only when it is on disk', () => {
  const { deliver, write, get } = setUp();
  write([1, 1, 'one']);
  write([2, 1, 'two']);
  deliver({ kind: 'persisted' });
  expect([get(), get(CAUSAL)]).toEqual([['two'], undefined]);
  deliver({ kind: 'persist-failed', reason: 'full' });
  deliver({ kind: 'timeout' });
  expect(get(CAUSAL)).toBeUndefined();
  deliver({ kind: 'persisted' });
  expect(get(CAUSAL)).toEqual(['two']);
});

it('leaves a value to the members when it is due on their clocks', () => {
  const { deliver, write, get } = setUp();
  write([1, 1, 'one', 50]);
  expect([get({}, 39), get({}, 40)]).toEqual([['one'], undefined]);
  deliver({ kind: 'timeout', now: 50 });
  expect(get({}, 40)).toEqual([]);
});

it('reports a key as absent once the replicas have been asked for it', () => {
  const { request, get } = setUp();
  expect(get()).toBeUndefined();
  request({ kind: 'fetch', epoch: ring.epoch, keys: [], compared: ['k'], durable: false, large: false });
  expect(get()).toEqual([]);
});

it.each([
  ['has a newer ring', { kind: 'ring', ring: { ...ring, epoch: ring.epoch + 1 } }],
  ['is in a minority that rejects reads', { kind: 'suspect', members: nodes }],
])('does not count a replica that %s', (_, change) => {
  const { request, write, get } = setUp();
  write([1, 1, 'one']);
  request(change, nodes.slice(1));
  expect(get()).toBeUndefined();
});
