/** The headline comparisons of the README and docs/figures.md. */
import { SUITES } from '../workloads/suites.ts';
import type { SuiteName } from '../workloads/workload.ts';
import type { Document } from './result.ts';
import { summarize } from './statistics.ts';

const HEADLINES: readonly (readonly [
  suite: SuiteName,
  result: string,
  peer: string,
  what: string,
  peerName: string,
])[] = [
  ['local', 'ping-pong', 'erlang', 'Ping-pong on one thread, synchronous handlers', 'Erlang'],
  ['threads', 'counting-small', 'messageport', 'Small messages between threads', '`MessagePort`'],
  ['threads', 'ask-256', 'piscina', 'Requests between threads, 256 in flight', 'piscina'],
  ['raft', 'put-durable-256', 'etcd', 'Durable Raft writes, 256 in flight', 'etcd, over sockets'],
  ['raft', 'read-index-64', 'etcd', 'Linearizable Raft reads, 64 in flight', 'etcd, over sockets'],
  ['cluster', 'ask-256', 'moleculer', 'Requests between processes, 256 in flight', 'Moleculer'],
  ['lock', 'redis-cycle', 'redlock', 'Lock cycles on Redis', '`redlock`'],
  ['lock', 'durable-cycle-64', 'etcd', 'Durable lock cycles, 64 keys', 'etcd, over sockets'],
  ['paxos', 'commit-256', 'raft', 'Paxos commands, 256 in flight', "Troupe's Raft"],
  ['entities', 'http-increment-64', 'workerd', 'Entities over HTTP, 64 in flight', 'Durable Objects on workerd'],
  ['entities', 'http-append-64', 'workerd', 'Appends to entities over HTTP', 'Durable Objects on workerd'],
  ['pbft', 'mac-256', 'raft', 'PBFT commands, 256 in flight', "Troupe's Raft"],
  ['dht', 'put-64', 'redis', 'DHT writes, 64 in flight', 'Redis with replicas, over sockets'],
  ['dht', 'get-64', 'redis', 'DHT reads, 64 in flight', 'Redis with replicas, over sockets'],
  ['hash-ring', 'lookup', 'consistent-hash', 'Hash ring lookups', '`consistent-hash`'],
];

/** Returns a Markdown table of Troupe's throughput divided by a peer's. Each ratio is the median over the runs that have both. */
export function ratioTable(runs: readonly Document[]): string {
  const rows = HEADLINES.flatMap(([suite, name, peer, what, peerName]) => {
    if (!SUITES[suite].some(({ results }) => results.some((result) => result.name === name)))
      throw new Error(`The headline '${what}' names the result '${name}', which suite ${suite} does not have.`);
    const ratios = runs.flatMap(({ results }) => {
      const [ours, theirs] = ['troupe', peer].map((subject) =>
        results.find((each) => each.suite === suite && each.workload === name && each.subject === subject),
      );
      return ours === undefined || theirs === undefined ? [] : [ours.median / theirs.median];
    });
    if (ratios.length === 0) return [];
    return [`| ${what} | ${peerName} | ${Number(summarize(ratios).median.toPrecision(2))}× |`];
  });
  return rows.length === 0
    ? ''
    : ['| Workload | Compared with | Throughput |', '| --- | --- | ---: |', ...rows].join('\n');
}
