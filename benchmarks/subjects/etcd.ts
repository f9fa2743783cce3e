/**
 * A three-member etcd cluster on loopback. Handled operations are counted from etcd's revisions and returned values.
 */
import type { Bench } from '../harness/outcome.ts';
import { type Cluster, etcdVersion, type Member, startCluster } from '../peers/etcd/cluster.ts';
import { callPatiently, connectRpc, type Rpc } from '../peers/etcd/rpc.ts';
import {
  compilePuts,
  ELECTION_TIMEOUT_MILLISECONDS,
  HEARTBEAT_MILLISECONDS,
  KEYS,
  VALUE_BYTES,
} from '../workloads/raft.ts';
import { type RealStore, realStoreBenches } from '../workloads/real-store.ts';
import { askBench } from '../workloads/round-trips.ts';
import { lock } from './etcd.lock.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'etcd',
    kind: 'peer',
    note: `etcd ${etcdVersion() ?? ''}: three server processes on loopback; puts and gets go to the leader over gRPC`,
    unavailable: () => (etcdVersion() === undefined ? '`etcd` is not on the PATH' : undefined),
    suites: {
      cluster: { 'raft-put-256': () => puts(256) },
      lock,
      raft: {
        'put-durable-1': () => puts(1),
        'put-durable-64': () => puts(64),
        'put-durable-256': () => puts(256),
        'read-index-64': () => gets(64),
        ...realStoreBenches(realStore),
        'fail-over': () => failOvers('fail-over', killed),
        'fail-over-hung': () => failOvers('fail-over-hung', stopped),
      },
    },
  },
];

async function puts(outstanding: number): Promise<Bench> {
  const cluster = await startCluster();
  const leader = await cluster.leader();
  const rpc = await connectRpc(leader.port);
  const ask = async (n: number) => {
    await rpc.call('Put', putRequest(n));
    return n;
  };
  const asked = askBench({ ask }, outstanding);
  return {
    // Warms up only the client. etcd is compiled ahead of time.
    settle: (milliseconds) => compilePuts((atOnce) => askBench({ ask }, atOnce), milliseconds),
    async run(count) {
      const revision = await cluster.revision(leader);
      const seconds = await cluster.syncSeconds(leader);
      const outcome = await asked.run(count);
      const synced = (await cluster.syncSeconds(leader)) - seconds;
      const written = (await cluster.revision(leader)) - revision;
      const share = (100 * 1_000 * synced) / outcome.milliseconds;
      const figures = { [`put-durable-${outstanding}-sync`]: share };
      return { ...outcome, handled: outcome.handled === outcome.sent ? written : outcome.handled, figures };
    },
    close: () => closeAll(cluster, [rpc]),
  };
}

async function gets(outstanding: number): Promise<Bench> {
  const cluster = await startCluster();
  const rpc = await connectRpc((await cluster.leader()).port);
  await Promise.all(Array.from({ length: KEYS }, (_, n) => rpc.call('Put', putRequest(n))));
  const ask = async (n: number) => {
    const reply = await rpc.call('Range', rangeRequest(n));
    return reply.includes(VALUE) ? n : -1;
  };
  const read = askBench({ ask }, outstanding);
  return { ...read, close: () => closeAll(cluster, [rpc]) };
}

/** The client converts values to and from JSON, as a program would. */
async function realStore(): Promise<RealStore> {
  const cluster = await startCluster();
  const rpc = await connectRpc((await cluster.leader()).port);
  const keyField = (key: string): Buffer => field(KEY_TAG, Buffer.from(key));
  return {
    put: (key, value) =>
      rpc.call('Put', Buffer.concat([keyField(key), field(VALUE_TAG, Buffer.from(JSON.stringify(value)))])),
    async get(key) {
      const reply = await rpc.call('Range', keyField(key));
      // The value is the only text after the key.
      return JSON.parse(reply.toString('utf8', reply.indexOf('{"', reply.indexOf(key)), reply.lastIndexOf('}') + 1));
    },
    close: () => closeAll(cluster, [rpc]),
  };
}

/** A way to make the leader unavailable and bring it back. */
interface Silence {
  begin(leader: Member): void;
  end(leader: Member): Promise<void> | void;
}

const killed: Silence = { begin: (leader) => leader.kill(), end: (leader) => leader.start() };
const stopped: Silence = { begin: (leader) => leader.pause(), end: (leader) => leader.resume() };

async function failOvers(name: string, silence: Silence): Promise<Bench> {
  const cluster = await startCluster([
    ...['--election-timeout', String(ELECTION_TIMEOUT_MILLISECONDS)],
    ...['--heartbeat-interval', String(HEARTBEAT_MILLISECONDS)],
  ]);
  await cluster.leader();
  const rpcs = await Promise.all(cluster.members.map(({ port }) => connectRpc(port)));
  return {
    async run(count) {
      await Promise.all(rpcs.map((rpc) => callPatiently(rpc, 'Put', putRequest(0))));
      const leader = await cluster.leader();
      const survivors = rpcs.filter((_, index) => index !== leader.index);
      const milliseconds = await nextWrite(() => silence.begin(leader), survivors);
      const values = await Promise.all(survivors.map((rpc) => callPatiently(rpc, 'Range', rangeRequest(1))));
      await silence.end(leader);
      await cluster.leader();
      rpcs[leader.index]?.close();
      rpcs[leader.index] = await connectRpc(leader.port);
      const figures = { [name]: milliseconds / ELECTION_TIMEOUT_MILLISECONDS };
      const handled = values.every((value) => value.includes(VALUE)) ? count : 0;
      return { sent: count, handled, milliseconds, figures };
    },
    // Stopping the members closes the connections, on which lost puts are still waiting.
    close: () => cluster.close(),
  };
}

const TRY_MILLISECONDS = 2;

/** Keeps sending puts to both survivors, because a put that was forwarded to the dead leader is lost. */
async function nextWrite(silence: () => void, survivors: readonly Rpc[]): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<number>();
  const started = performance.now();
  silence();
  const put = () => {
    for (const rpc of survivors) {
      rpc.call('Put', putRequest(1)).then(
        () => resolve(performance.now() - started),
        () => {}, // This put was lost with the leader. More follow.
      );
    }
  };
  const timer = setInterval(put, TRY_MILLISECONDS);
  put();
  const milliseconds = await promise;
  clearInterval(timer);
  return milliseconds;
}

async function closeAll(cluster: Cluster, rpcs: readonly Rpc[]): Promise<void> {
  for (const rpc of rpcs) rpc.close();
  await cluster.close();
}

const VALUE = Buffer.alloc(VALUE_BYTES, 'x');
/** Protobuf tags for the key and value of a PutRequest and the key of a RangeRequest. All are byte fields. */
const KEY_TAG = 0x0a;
const VALUE_TAG = 0x12;

const puttings = Array.from({ length: KEYS }, (_, n) =>
  Buffer.concat([field(KEY_TAG, key(n)), field(VALUE_TAG, VALUE)]),
);
const ranges = Array.from({ length: KEYS }, (_, n) => field(KEY_TAG, key(n)));

function putRequest(n: number): Buffer {
  return puttings[n % KEYS]!;
}

function rangeRequest(n: number): Buffer {
  return ranges[n % KEYS]!;
}

function key(n: number): Buffer {
  return Buffer.from(`key-${n}`);
}

/** The length is a varint of up to two bytes. */
function field(tag: number, bytes: Buffer): Buffer {
  const { length } = bytes;
  return Buffer.concat([Buffer.from(length < 0x80 ? [tag, length] : [tag, length | 0x80, length >> 7]), bytes]);
}
