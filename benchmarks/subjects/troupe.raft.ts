/** Troupe's Raft on three worker threads, with default options. The clients run on the calling thread. */
import { createSystem, type NodeOptions, type System } from 'troupe';
import { bootstrap, type KeyValueHandle, KeyValueStore, start } from 'troupe/raft';
import type { Bench } from '../harness/outcome.ts';
import {
  compilePuts,
  ELECTION_TIMEOUT_MILLISECONDS,
  HANG_MILLISECONDS,
  KEYS,
  settle,
  VALUE_BYTES,
} from '../workloads/raft.ts';
import { type RealStore, realStoreBenches, realStoreOf } from '../workloads/real-store.ts';
import { askBench } from '../workloads/round-trips.ts';
import { scratch } from '../workloads/storage.ts';
import { tallyBench } from '../workloads/tally-machine.ts';
import type { Prepare } from './subject.ts';
import { backups } from './troupe.raft.backup.ts';
import { idleGroups } from './troupe.raft.groups.ts';
import { BenchStore, BenchTally, Hog, SyncClock } from './troupe.raft.store.ts';

export const raft: Readonly<Record<string, Prepare>> = {
  'put-durable-1': () => putsOnDisk(1),
  'put-durable-64': () => putsOnDisk(64),
  'put-durable-256': () => putsOnDisk(256),
  'commit-memory-256': () => commandsInMemory(256),
  'put-memory-1': () => putsInMemory(1),
  'put-memory-256': () => putsInMemory(256),
  'read-index-64': () => reads(64),
  ...realStoreBenches(() => realStore(true)),
  'fail-over': failOver,
  'fail-over-hung': failOverHung,
  'idle-groups': idleGroups,
  'backup-memory': backups,
};

/** The whole group on the calling thread, as hashicorp's members share one heap with their callers. */
export const raftOnOneThread: Readonly<Record<string, Prepare>> = {
  'put-memory-1': () => putsInMemory(1, oneThreadCluster),
  'put-memory-256': () => putsInMemory(256, oneThreadCluster),
};

const NODES = ['n1', 'n2', 'n3'];
/**
 * Puts to run before measuring, time permitting. By then the logs have reached their full size and been compacted, so
 * puts no longer pay for touching new memory.
 */
const SETTLED_PUTS = 1_200_000;
const SETTLING_PUTS = 20_000;
const VALUE = 'x'.repeat(VALUE_BYTES);
const keys = Array.from({ length: KEYS }, (_, n) => `key-${n}`);

interface Cluster {
  readonly system: System;
  readonly handle: KeyValueHandle;
  close(): Promise<void>;
}

async function cluster(isOnDisk: boolean, node: Omit<NodeOptions, 'name'> = {}): Promise<Cluster> {
  const { folder: directory, remove } = scratch();
  if (isOnDisk) await bootstrap({ name: 'BenchStore', nodes: NODES, directory });
  const system = await createSystem({
    nodes: NODES.map((name) => ({ name, ...node })),
    logLevel: 'error',
  });
  const handle = await start(system, {
    machine: BenchStore,
    nodes: NODES,
    storage: isOnDisk ? { directory } : 'memory',
  });
  await put(handle, 0);
  return {
    system,
    handle,
    async close() {
      await handle.close();
      await system[Symbol.asyncDispose]();
      remove();
    },
  };
}

export async function realStore(isOnDisk: boolean): Promise<RealStore> {
  const { handle, close } = await cluster(isOnDisk);
  return realStoreOf(new KeyValueStore(handle), close);
}

async function oneThreadCluster(): Promise<Cluster> {
  const system = await createSystem({ logLevel: 'error' });
  const handle = await start(system, {
    machine: BenchStore,
    nodes: { a: 'main', b: 'main', c: 'main' },
    storage: 'memory',
  });
  await put(handle, 0);
  return {
    system,
    handle,
    async close() {
      await handle.close();
      await system[Symbol.asyncDispose]();
    },
  };
}

/** Throws if the state machine did not apply the put. */
export async function put(handle: KeyValueHandle, n: number): Promise<number> {
  const result = await handle.propose({ kind: 'put', key: keys[n % KEYS] as string, value: VALUE });
  if (result.kind !== 'put') throw new Error(`Expected a put, got ${JSON.stringify(result)}`);
  return result.revision;
}

/** Each put increments the store's revision, which therefore counts the handled puts. */
export function puts({ handle }: Pick<Cluster, 'handle'>, outstanding: number): Bench {
  let last = 0;
  const ask = async (n: number) => {
    const revision = await put(handle, n);
    if (revision > last) last = revision;
    return n;
  };
  const asked = askBench({ ask }, outstanding);
  return {
    async run(count) {
      const before = await put(handle, 0);
      const outcome = await asked.run(count);
      return { ...outcome, handled: outcome.handled === outcome.sent ? last - before : outcome.handled };
    },
  };
}

async function putsInMemory(outstanding: number, open = () => cluster(false)): Promise<Bench> {
  const running = await open();
  const bench = { ...puts(running, outstanding), close: running.close };
  return outstanding === 1 ? bench : settling(bench);
}

function settling(bench: Bench): Bench {
  return { ...bench, settle: (milliseconds) => settle(bench, SETTLED_PUTS, SETTLING_PUTS, milliseconds) };
}

async function commandsInMemory(outstanding: number): Promise<Bench> {
  const system = await createSystem({ nodes: NODES, logLevel: 'error' });
  const handle = await start(system, { machine: BenchTally, nodes: NODES, storage: 'memory' });
  return settling({
    ...tallyBench((command) => handle.propose(command), outstanding),
    async close() {
      await handle.close();
      await system[Symbol.asyncDispose]();
    },
  });
}

async function putsOnDisk(outstanding: number): Promise<Bench> {
  const running = await cluster(true);
  const clocks = new Map(
    await Promise.all(
      NODES.map(async (node) => [node, await running.system.spawn(SyncClock, undefined, { node })] as const),
    ),
  );
  const bench = puts(running, outstanding);
  return {
    settle: (milliseconds) => compilePuts((atOnce) => puts(running, atOnce), milliseconds),
    async run(count) {
      const clock = clocks.get(running.handle.leader ?? '');
      const before = (await clock?.ask.milliseconds()) ?? 0;
      const outcome = await bench.run(count);
      const synced = ((await clock?.ask.milliseconds()) ?? 0) - before;
      return { ...outcome, figures: { [`put-durable-${outstanding}-sync`]: (100 * synced) / outcome.milliseconds } };
    },
    close: running.close,
  };
}

async function reads(outstanding: number): Promise<Bench> {
  const running = await cluster(true);
  const { handle } = running;
  await Promise.all(keys.map((_, n) => put(handle, n)));
  const ask = async (n: number) => {
    const answer = await handle.read({ kind: 'get', key: keys[n % KEYS] as string });
    return answer.kind === 'entry' && answer.entry?.value === VALUE ? n : -1;
  };
  const asked = askBench({ ask }, outstanding);
  return { ...asked, close: running.close };
}

/** Kills the leader's thread repeatedly, with the restart limit lifted. The node and its member restart each time. */
async function failOver(): Promise<Bench> {
  const running = await cluster(true, { restarts: Number.MAX_SAFE_INTEGER });
  const { system, handle } = running;
  return failOvers('fail-over', running, async (leader) => {
    await system.kill(leader);
    await system.whenUp(leader);
    while ((await handle.status()).get(leader as never) instanceof Error) await pause();
  });
}

async function failOverHung(): Promise<Bench> {
  const running = await cluster(true);
  const hogs = new Map(
    await Promise.all(NODES.map(async (node) => [node, await running.system.spawn(Hog, undefined, { node })] as const)),
  );
  return failOvers('fail-over-hung', running, async (leader) => hogs.get(leader)?.ask.hang(HANG_MILLISECONDS));
}

/** @param silence Makes the leader unavailable, and resolves when it is back. */
function failOvers(
  name: string,
  { handle, close }: Cluster,
  silence: (leader: string) => Promise<void> | undefined,
): Bench {
  return {
    async run(count) {
      await put(handle, 0);
      const leader = handle.leader;
      if (leader === null) throw new Error('Expected a leader after a put, got none');
      const started = performance.now();
      const back = silence(leader);
      const revision = await put(handle, 1);
      const milliseconds = performance.now() - started;
      await back;
      const after = await handle.read({ kind: 'get', key: keys[1] as string });
      const isRead = after.kind === 'entry' && after.entry?.revision === revision;
      const figures = { [name]: milliseconds / ELECTION_TIMEOUT_MILLISECONDS };
      return { sent: count, handled: isRead && handle.leader !== leader ? count : 0, milliseconds, figures };
    },
    close,
  };
}

const pause = () => new Promise((resolve) => setTimeout(resolve, 10));
