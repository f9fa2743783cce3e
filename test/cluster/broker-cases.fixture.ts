/** The conformance suite of the broker interface. It runs against nats-server, PostgreSQL and the simulated broker. */

import assert from 'node:assert/strict';
import type { Broker, BrokerConnection, BrokerConnectOptions } from '@troupe/actors';

/** A running broker for one case, and the faults that every implementation can produce. */
export interface BrokerFixture {
  /** Returns the broker as a process sees it. The fixture closes its connections. */
  client(process: string): Broker;
  /** Waits in the broker's time. */
  sleep(milliseconds: number): Promise<void>;
  /** Kills the server. */
  stop(): Promise<void>;
  /** Starts the server again, with its streams. */
  start(): Promise<void>;
  /** Deletes a stream. */
  wipe(stream: string): Promise<void>;
  /** Blocks or unblocks all traffic of the process `remote`, without closing its connections. */
  setCut(isCut: boolean): void;
}

/** One case of the conformance suite. */
export interface BrokerCase {
  /** The behaviour that it checks. */
  readonly name: string;
  /** The settings of the server that differ from the defaults. */
  readonly server?: { readonly maxPayload?: number; readonly maxConnections?: number; readonly jetStream?: boolean };
  /** Rejects if the broker does not conform. */
  run(fixture: BrokerFixture): Promise<void>;
}

/** A limit that is reached only when a case fails. */
const LONG = 30_000;
const TIMING = { connectTimeout: LONG, handshakeTimeout: LONG, pingInterval: LONG, reconnectDelay: 20 };
const UNREACHABLE = { code: 'TROUPE_CLUSTER_UNREACHABLE' };
const STREAM = { name: 'log', subject: 'log.entries', entriesMax: 2, replicas: undefined, timeout: LONG };

/** The behaviour that the cluster code expects of a broker. */
export const BROKER_CASES: readonly BrokerCase[] = [
  {
    name: 'delivers in order to the other subscribers of a subject, and stores nothing',
    async run(fixture) {
      const [a, b, c] = [await open(fixture), await open(fixture), await open(fixture)];
      a.publish('news', bytes('before the subscription'));
      await a.flush(LONG);
      const received = [await listen(a, 'news'), await listen(b, 'news'), await listen(c, 'news')];
      const other = await listen(c, 'news.other');
      const sent = Array.from({ length: 200 }, (_, index) => String(index));
      for (const [index, text] of sent.entries()) {
        a.publish('news', bytes(text));
        if (index % 50 === 0) await fixture.sleep(1);
      }
      await settle(a, b, c);
      assert.deepEqual([...received, other], [[], sent, sent, []]);
    },
  },
  {
    name: 'collects the replies to a request, up to a count or a timeout',
    async run(fixture) {
      const [a, b, c] = [await open(fixture), await open(fixture), await open(fixture)];
      for (const [name, connection] of Object.entries({ a, b, c }))
        connection.serve('who', (reply) => reply(bytes(name)));
      await listen(b, 'unanswered');
      await settle(a, b, c);
      assert.deepEqual((await a.request('who', 2 ** 30, 2)).map(text).sort(), ['b', 'c']);
      assert.equal((await a.request('who', 2 ** 30, 1)).length, 1);
      assert.deepEqual(await a.request('unanswered', 20, 1), []);
    },
  },
  {
    name: 'ends a request early if only the caller or a closed connection has subscribed',
    async run(fixture) {
      const [a, b] = [await open(fixture), await open(fixture)];
      await listen(a, 'name');
      await listen(b, 'name');
      await b.close();
      const isEarly = () => Promise.race([a.request('name', 2 ** 30, 1), fixture.sleep(100)]);
      await until(fixture, async () => (await isEarly()) !== undefined);
    },
  },
  {
    name: 'sends its last messages when it closes, ends its requests, and then drops messages',
    async run(fixture) {
      const [a, b] = [await open(fixture), await open(fixture)];
      const received = await listen(b, 'news');
      await listen(b, 'unanswered');
      const request = a.request('unanswered', 2 ** 30, 1);
      a.publish('news', bytes('last'));
      await a.close();
      a.publish('news', bytes('too late'));
      assert.deepEqual([await request, await a.flush(LONG)], [[], false]);
      await until(fixture, () => received.length > 0);
      assert.deepEqual(received, ['last']);
    },
  },
  {
    name: 'throws for a message above the limit, and keeps the connection',
    server: { maxPayload: 2_048 },
    async run(fixture) {
      const [a, b] = [await open(fixture), await open(fixture)];
      const received = await listen(b, 'news');
      assert.deepEqual(a.info, { maxPayload: 2_048, hasStreams: true });
      assert.throws(() => a.publish('news', new Uint8Array(2_049)), /max_payload/);
      a.publish('news', bytes('x'.repeat(2_048)));
      await settle(a, b);
      assert.deepEqual(received, ['x'.repeat(2_048)]);
    },
  },
  {
    name: 'rejects a connection above the limit until another one closes',
    server: { maxConnections: 2 },
    async run(fixture) {
      const [a] = [await open(fixture), await open(fixture)];
      await assert.rejects(open(fixture, { connectTimeout: 500 }), UNREACHABLE);
      await a.close();
      await until(fixture, () => open(fixture).then(Boolean, () => false));
    },
  },
  {
    name: 'loses messages during a restart without an error, and restores subscriptions and streams',
    async run(fixture) {
      const [a, b] = [await open(fixture), await open(fixture)];
      const received = await listen(b, 'news');
      const [statusA, statusB] = [watch(a), watch(b)];
      await a.stream(STREAM).append(0, bytes('kept'));
      await fixture.stop();
      await until(fixture, () => statusA.length > 0);
      a.publish('news', bytes('lost'));
      assert.deepEqual([await a.flush(20), a.info.hasStreams], [false, true]);
      await assert.rejects(a.stream({ ...STREAM, timeout: 20 }).last());
      await assert.rejects(open(fixture), UNREACHABLE);
      await fixture.start();
      await until(fixture, () => statusA.length > 1 && statusB.length > 1);
      assert.deepEqual([statusA, statusB], Array(2).fill(['disconnect', 'reconnect']));
      await b.flush(LONG);
      a.publish('news', bytes('delivered'));
      await settle(a, b);
      assert.deepEqual([received, await lastOf(b)], [['delivered'], [1, 'kept']]);
    },
  },
  {
    name: 'detects by pings that it is cut off, and reconnects afterwards',
    async run(fixture) {
      const timing = { pingInterval: 100, handshakeTimeout: 500 };
      const [a, remote] = [await open(fixture), await open(fixture, timing, 'remote')];
      const status = watch(remote);
      const received = await listen(remote, 'news');
      fixture.setCut(true);
      a.publish('news', bytes('lost'));
      await a.flush(LONG);
      await assert.rejects(open(fixture, { connectTimeout: 50, handshakeTimeout: 20 }, 'remote'), UNREACHABLE);
      await until(fixture, () => status.at(-1) === 'disconnect');
      fixture.setCut(false);
      await until(fixture, () => {
        a.publish('news', bytes('delivered'));
        return received.length > 0;
      });
      assert.equal(received[0], 'delivered');
    },
  },
  {
    name: 'accepts exactly one of several concurrent appends, including the first',
    async run(fixture) {
      const connections = [await open(fixture), await open(fixture), await open(fixture)] as const;
      assert.equal(await lastOf(connections[0]), undefined);
      for (let position = 0; position < 4; position++) {
        const appends = connections.map((one, index) => one.stream(STREAM).append(position, bytes(String(index))));
        // nats-server 2.9 may reject an append to a stream that another connection is still creating.
        const results = await Promise.all(appends.map((one) => (position > 0 ? one : one.catch(() => undefined))));
        assert.deepEqual(results.toSorted(), [position + 1, undefined, undefined]);
        assert.deepEqual(await lastOf(connections[0]), [position + 1, String(results.indexOf(position + 1))]);
      }
      for (const stale of [0, 3, 5])
        assert.equal(await connections[0].stream(STREAM).append(stale, bytes('')), undefined);
    },
  },
  {
    name: 'starts a lost stream again from position 0',
    async run(fixture) {
      const a = await open(fixture);
      const stream = a.stream(STREAM);
      await stream.append(0, bytes('lost'));
      await fixture.wipe(STREAM.name);
      assert.equal(await stream.last(), undefined);
      await assert.rejects(stream.append(1, bytes('orphan')));
      assert.equal(await stream.append(0, bytes('new')), 1);
      assert.deepEqual(await lastOf(a), [1, 'new']);
    },
  },
  {
    name: 'rejects stream operations without JetStream, and still delivers messages',
    server: { jetStream: false },
    async run(fixture) {
      const [a, b] = [await open(fixture), await open(fixture)];
      const received = await listen(b, 'news');
      await assert.rejects(a.stream({ ...STREAM, timeout: 100 }).last());
      await assert.rejects(a.stream({ ...STREAM, timeout: 100 }).append(0, bytes('')));
      a.publish('news', bytes('delivered'));
      await settle(a, b);
      assert.deepEqual([a.info.hasStreams, received], [false, ['delivered']]);
    },
  },
  {
    name: 'gives every process different ids',
    async run(fixture) {
      const ids = ['a', 'a', 'b', 'b'].map((process) => fixture.client(process).newId(8));
      assert.equal(new Set(ids).size, 4);
      assert.match(`${ids.join()} ${fixture.client('a').newId(32)}`, /^([0-9a-f]{16},?){4} [0-9a-f]{64}$/);
    },
  },
];

const bytes = (value: string): Uint8Array => Buffer.from(value);
const text = (data: Uint8Array): string => Buffer.from(data).toString();

function open(fixture: BrokerFixture, timing?: Partial<BrokerConnectOptions>, process = 'local') {
  return fixture.client(process).connect({ label: process, ...TIMING, ...timing });
}

/** Subscribes, and resolves with the list that collects the messages once the server has the subscription. */
async function listen(connection: BrokerConnection, subject: string): Promise<string[]> {
  const received: string[] = [];
  connection.subscribe(subject, (data) => received.push(text(data)));
  await connection.flush(LONG);
  return received;
}

function watch(connection: BrokerConnection): string[] {
  const types: string[] = [];
  connection.onStatus(({ type }) => type !== 'error' && types.push(type));
  return types;
}

/** Resolves when each connection has received what the earlier ones in the list have published. */
async function settle(...connections: readonly BrokerConnection[]): Promise<void> {
  for (const connection of connections) assert.equal(await connection.flush(LONG), true);
}

async function lastOf(connection: BrokerConnection): Promise<[number, string] | undefined> {
  const last = await connection.stream(STREAM).last();
  return last && [last.position, text(last.data)];
}

async function until(fixture: BrokerFixture, condition: () => boolean | Promise<boolean>): Promise<void> {
  for (let waited = 0; !(await condition()); waited += 10) {
    assert.ok(waited < LONG, `The condition never held: ${condition}`);
    await fixture.sleep(10);
  }
}
