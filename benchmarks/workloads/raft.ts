import type { Bench } from '../harness/outcome.ts';
import { realStoreWorkloads } from './real-store.ts';
import { cost, rate, type Workload } from './workload.ts';

/** The payload size of each command and put. */
export const VALUE_BYTES = 64;
/** The number of keys, which are written round-robin. */
export const KEYS = 1_000;
export const GROUPS = 1_000;
/** The same for all subjects, because failover time is reported as a multiple of it. */
export const ELECTION_TIMEOUT_MILLISECONDS = 150;
export const HEARTBEAT_MILLISECONDS = 30;
/** Usually long enough to elect a new leader. */
export const HANG_MILLISECONDS: number = 6 * ELECTION_TIMEOUT_MILLISECONDS;
/** The timeouts of idle groups, which are etcd's defaults. */
export const IDLE_ELECTION_TIMEOUT_MILLISECONDS = 1_000;
export const IDLE_HEARTBEAT_MILLISECONDS = 100;
/** The store that is backed up. */
export const BACKUP = { megabytes: 300, quickMegabytes: 20, valueBytes: 2_000 } as const;
/** The number of replication rounds needed for V8 to finish optimizing the replication path. */
const WARM_ROUNDS = 20_000;

function putDurable(outstanding: number, count: number): Workload {
  const name = `put-durable-${outstanding}`;
  return {
    name,
    about: `Puts of ${VALUE_BYTES} bytes with ${outstanding} in flight, each acknowledged once a majority has it on disk. Also reports the share of time that the leader's disk spent syncing.`,
    results: [rate(name, 'puts/s'), rate(`${name}-sync`, '%')],
    count,
    limit: 'limit:fdatasync-log',
    ...(outstanding === 1 && { warmsAfter: WARM_ROUNDS, isDraw: true }),
  };
}

/** Consensus among three members. */
export const RAFT: readonly Workload[] = [
  putDurable(1, 20_000),
  putDurable(64, 200_000),
  putDurable(256, 500_000),
  {
    name: 'commit-memory-256',
    about: `Commands of ${VALUE_BYTES} bytes to an in-memory counter with 256 in flight, which shows the cost of consensus alone. Also reports the CPU time of all threads per command, and the memory of the process.`,
    results: [
      rate('commit-memory-256', 'commands/s'),
      cost('commit-memory-256-cpu', 'µs'),
      cost('commit-memory-256-resident', 'bytes'),
    ],
    count: 1_000_000,
    limit: 'limit:raft-core',
    warmsAfter: 256 * WARM_ROUNDS,
  },
  {
    name: 'put-memory-1',
    about: 'In-memory puts, one at a time, which shows the latency of one round of replication.',
    results: [rate('put-memory-1', 'puts/s')],
    count: 50_000,
    warmsAfter: WARM_ROUNDS,
  },
  {
    name: 'put-memory-256',
    about:
      'In-memory puts with 256 in flight. Troupe first runs up to 1.2 million puts, so that its logs reach their steady-state size.',
    results: [rate('put-memory-256', 'puts/s')],
    count: 1_000_000,
    warmsAfter: 256 * WARM_ROUNDS,
  },
  {
    name: 'read-index-64',
    about: 'Linearizable reads with 64 in flight.',
    results: [rate('read-index-64', 'reads/s')],
    count: 500_000,
  },
  ...realStoreWorkloads('on disk'),
  {
    name: 'fail-over',
    about: `The time from killing the leader to the next committed write, in election timeouts. The election timeout is ${ELECTION_TIMEOUT_MILLISECONDS} ms and the heartbeat interval ${HEARTBEAT_MILLISECONDS} ms. Each sample is one kill.`,
    results: [cost('fail-over', 'timeouts')],
    count: 1,
    fixed: true,
    isDraw: true,
  },
  {
    name: 'fail-over-hung',
    about: `Failover when the leader hangs, so that followers notice only the missing heartbeats. Troupe's leader thread spins for ${HANG_MILLISECONDS} ms. etcd's leader process is suspended until the next write commits.`,
    results: [cost('fail-over-hung', 'timeouts')],
    count: 1,
    fixed: true,
    isDraw: true,
  },
  {
    name: 'first-put',
    about:
      'The time from the start of a process that imports the package until a new group in memory has acknowledged a put, and a get has confirmed it.',
    results: [cost('first-put', 'ms')],
    count: 1,
    fixed: true,
  },
  {
    name: 'idle-groups',
    about: `The CPU use and message rate of ${GROUPS} idle groups on three nodes, with a heartbeat every ${IDLE_HEARTBEAT_MILLISECONDS} ms.`,
    results: [cost('idle-groups', '% of a core'), cost('idle-groups-messages', 'messages/s')],
    count: GROUPS,
    fixed: true,
  },
  {
    name: 'backup-memory',
    about: `The peak resident memory of a process during a backup, over the size of its data: ${BACKUP.megabytes} MB in values of ${BACKUP.valueBytes} bytes. One thread runs the only member, on disk, and writes the file. Also reports the part of that memory that is page cache, the thread's longest stall, and the ratio of that stall to the longest stall with a tenth of the data.`,
    results: [
      cost('backup-memory', '× data'),
      cost('backup-memory-mapped', '× data'),
      cost('backup-stall', '× small'),
      cost('backup-stall-time', 'ms'),
    ],
    count: 1,
    fixed: true,
  },
];

const COMPILED_PUTS = 150_000;
const COMPILING_PUTS = 2_000;
const COMPILING_OUTSTANDING = 64;

/**
 * Runs many concurrent puts before the warm-up, up to a count or a time limit. With sequential durable puts, V8 would
 * take many seconds to optimize the code.
 */
export function compilePuts(puts: (outstanding: number) => Bench, milliseconds: number): Promise<void> {
  return settle(puts(COMPILING_OUTSTANDING), COMPILED_PUTS, COMPILING_PUTS, milliseconds);
}

/** Runs `count` operations in batches of `each`, stopping early after `milliseconds`. */
export async function settle({ run }: Bench, count: number, each: number, milliseconds: number): Promise<void> {
  const until = performance.now() + milliseconds;
  for (let done = 0; done < count && performance.now() < until; done += each) await run(each);
}
