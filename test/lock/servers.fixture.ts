/** Real lock servers on loopback, which tests kill, restart and pause, and whose wall clocks they shift. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, globSync, mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '@troupe/nats/testing';
import { Redis } from 'ioredis';
import { until } from '../until.ts';

export type ServerKind = 'redis' | 'redis-cluster' | 'zookeeper' | 'etcd';

const HOST = '127.0.0.1';
const SLOTS = 16_384;
const ZOOKEEPER_JAR = '/usr/share/java/zookeeper.jar';
const [FAKETIME] = globSync('/usr/lib/*/faketime/libfaketimeMT.so.1');
/** Prints the server's process id, and kills the server when stdin closes, so that it never outlives the tests. */
const GUARD = 'env "$@" >/dev/null 2>&1 & pid=$!; echo $pid; cat >/dev/null; kill -KILL $pid; wait $pid';

const runs = (program: string, flag: string): boolean => spawnSync(program, [flag]).status === 0;

/** Returns whether the server is installed. */
export function isInstalled(kind: ServerKind): boolean {
  if (kind === 'zookeeper') return existsSync(ZOOKEEPER_JAR) && runs('java', '-version');
  return runs(kind === 'etcd' ? 'etcd' : 'redis-server', '--version');
}

/** etcd reads the clock without the C library, so libfaketime cannot shift it. */
export function canShiftClock(kind: ServerKind): boolean {
  return FAKETIME !== undefined && kind !== 'etcd';
}

/** One server process, which keeps its port and its directory across restarts. */
export class Server {
  readonly address: string;
  readonly port: number;
  readonly #command: readonly string[];
  readonly #directory: string;
  #guard: ChildProcess | undefined;
  #pid = 0;

  constructor(port: number, command: readonly string[], directory: string) {
    this.port = port;
    this.#directory = directory;
    this.address = `${HOST}:${port}`;
    this.#command = command;
  }

  /** Starts the process, if it is not running. It may not accept connections yet. */
  async start(): Promise<void> {
    if (this.#guard !== undefined) return;
    const guard = spawn('sh', ['-c', GUARD, 'guard', ...this.#command], { stdio: ['pipe', 'pipe', 'ignore'] });
    this.#guard = guard;
    this.#pid = Number(String(await once(guard.stdout, 'data')));
  }

  /** Kills the process with SIGKILL. */
  async kill(): Promise<void> {
    const guard = this.#guard;
    if (guard === undefined) return;
    this.#guard = undefined;
    guard.stdin?.end();
    await once(guard, 'close');
  }

  /** Kills the process and deletes its data. */
  async wipe(): Promise<void> {
    await this.kill();
    for (const name of ['appendonlydir', 'member', 'version-2'])
      rmSync(join(this.#directory, name), { recursive: true, force: true });
  }

  pause(): void {
    process.kill(this.#pid, 'SIGSTOP');
  }

  resume(): void {
    if (this.#guard !== undefined) process.kill(this.#pid, 'SIGCONT');
  }
}

export interface Servers extends AsyncDisposable {
  readonly all: readonly Server[];
  readonly addresses: readonly string[];
  /** Sets the offset of the servers' wall clocks. Requires the option `hasFakeClock`. */
  shiftClock(seconds: number): void;
}

interface ServerOptions {
  readonly count?: number;
  /** Whether Redis runs without `appendfsync always`. */
  readonly isVolatile?: boolean;
  readonly hasFakeClock?: boolean;
  /** Whether the last server of a Redis Cluster has no slots. */
  readonly hasSpare?: boolean;
}

/** Starts independent Redis servers, or a cluster. */
export async function startServers(kind: ServerKind, options: ServerOptions = {}): Promise<Servers> {
  const { count = 1, isVolatile = false, hasFakeClock = false, hasSpare = false } = options;
  const root = mkdtempSync(join(tmpdir(), 'troupe-lock-'));
  const clockFile = join(root, 'clock');
  const shiftClock = (seconds: number): void => {
    writeFileSync(`${clockFile}.new`, `${seconds < 0 ? '' : '+'}${seconds}\n`);
    renameSync(`${clockFile}.new`, clockFile);
  };
  shiftClock(0);
  // The C library comes before Redis's allocator, whose start would otherwise deadlock with libfaketime's.
  const fakeClock = [`LD_PRELOAD=${FAKETIME} libc.so.6`, `FAKETIME_TIMESTAMP_FILE=${clockFile}`, 'FAKETIME_NO_CACHE=1'];
  fakeClock.push('FAKETIME_DONT_FAKE_MONOTONIC=1', 'FAKETIME_FORCE_MONOTONIC_FIX=0');
  const ports = await freePorts(3 * count);
  const members = Array.from({ length: count }, (_, index) => ports.slice(3 * index, 3 * index + 3) as Ports);
  const all = members.map(([port], index) => {
    const directory = join(root, String(index));
    mkdirSync(directory);
    const command = COMMANDS[kind]({ directory, index, port, members, isVolatile });
    return new Server(port, hasFakeClock ? [...fakeClock, ...command] : command, directory);
  });
  await Promise.all(all.map((server) => server.start()));
  if (kind === 'redis-cluster') await formCluster(members, hasSpare);
  return {
    all,
    addresses: all.map(({ address }) => address),
    shiftClock,
    async [Symbol.asyncDispose]() {
      await Promise.all(all.map((server) => server.kill()));
      rmSync(root, { recursive: true, force: true });
    },
  };
}

/** Starts a Sentinel that monitors `primary` under the name 'locks'. It never starts a failover by itself. */
export async function startSentinel(primary: Server): Promise<Server & AsyncDisposable> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-sentinel-'));
  const [port] = (await freePorts(1)) as [number];
  const file = join(directory, 'sentinel.conf');
  writeFileSync(file, `bind ${HOST}\nport ${port}\nsentinel monitor locks ${HOST} ${primary.port} 9\n`);
  const sentinel = new Server(port, ['redis-server', file, '--sentinel'], directory);
  await sentinel.start();
  return Object.assign(sentinel, {
    async [Symbol.asyncDispose]() {
      await sentinel.kill();
      rmSync(directory, { recursive: true, force: true });
    },
  });
}

type Ports = [client: number, peer: number, election: number];

interface Member {
  readonly directory: string;
  readonly index: number;
  readonly port: number;
  readonly members: readonly Ports[];
  readonly isVolatile: boolean;
}

const COMMANDS: Readonly<Record<ServerKind, (member: Member) => string[]>> = {
  redis: ({ directory, port, isVolatile }) => [
    ...['redis-server', '--bind', HOST, '--port', String(port), '--dir', directory, '--save', ''],
    ...(isVolatile ? [] : ['--appendonly', 'yes', '--appendfsync', 'always']),
  ],
  'redis-cluster': (member) => [
    ...COMMANDS.redis(member),
    ...['--cluster-enabled', 'yes', '--cluster-port', String(member.members[member.index]?.[1])],
    ...['--cluster-node-timeout', '3000', '--repl-diskless-sync-delay', '0'],
  ],
  etcd({ directory, index, port, members }) {
    const key = join(directory, 'jwt.key');
    writeFileSync(key, 'a key for tests');
    const peers = members.map(([, peer]) => `http://${HOST}:${peer}`);
    const [client, peer] = [`http://${HOST}:${port}`, peers[index] as string];
    return [
      ...['etcd', '--name', `m${index}`, '--data-dir', directory],
      ...['--auth-token', `jwt,sign-method=HS256,priv-key=${key},ttl=1h`, '--bcrypt-cost', '4'],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
      ...['--initial-cluster', peers.map((url, member) => `m${member}=${url}`).join()],
    ];
  },
  zookeeper({ directory, index, port, members }) {
    const ensemble = members.map(([, peer, election], member) => `server.${member + 1}=${HOST}:${peer}:${election}`);
    const settings = [`dataDir=${directory}`, `clientPortAddress=${HOST}`, `clientPort=${port}`, 'tickTime=200'];
    settings.push('initLimit=100', 'syncLimit=15', 'maxSessionTimeout=7200000', 'maxClientCnxns=0', 'preAllocSize=64');
    settings.push('admin.enableServer=false', '4lw.commands.whitelist=wchp', ...(members.length > 1 ? ensemble : []));
    writeFileSync(join(directory, 'zoo.cfg'), settings.join('\n'));
    writeFileSync(join(directory, 'myid'), String(index + 1));
    return [
      ...['java', '-Xmx64m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-cp', ZOOKEEPER_JAR],
      ...['org.apache.zookeeper.server.quorum.QuorumPeerMain', join(directory, 'zoo.cfg')],
    ];
  },
};

/** Joins Redis servers into a cluster. With `hasSpare`, the last one has no slots. */
async function formCluster(members: readonly Ports[], hasSpare: boolean): Promise<void> {
  const nodes = members.map(([port]) => new Redis(port, HOST, { retryStrategy: () => 20, maxRetriesPerRequest: null }));
  for (const node of nodes) node.on('error', () => {});
  const primaries = hasSpare ? nodes.slice(0, -1) : nodes;
  const slotAt = (index: number): number => Math.floor((index * SLOTS) / primaries.length);
  for (const [index, node] of primaries.entries())
    await node.call('CLUSTER', 'ADDSLOTSRANGE', slotAt(index), slotAt(index + 1) - 1);
  for (const node of nodes) for (const [port, bus] of members) await node.call('CLUSTER', 'MEET', HOST, port, bus);
  for (const node of nodes) await until(async () => (await node.cluster('INFO')).includes('cluster_state:ok'));
  for (const node of nodes) node.disconnect();
}
