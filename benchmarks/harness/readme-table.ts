/** Renders the README's performance table. Where Troupe loses a workload of a suite, the table has such a row too. */
import type { SuiteName } from '../workloads/workload.ts';
import { footnotes, marked, ratioOf, SOCKETS_MARK } from './ratios.ts';
import { compact } from './report.ts';
import type { Result } from './result.ts';

/** Each workload measures a rate. The subject is `troupe` unless the row names another. */
type Row = readonly [title: string, suite: SuiteName, workload: string, peer: string, subject?: string];

const ROWS: readonly Row[] = [
  ['Small messages between threads', 'threads', 'counting-small', 'messageport'],
  ['Actors on one thread', 'local', 'ping-pong', 'erlang'],
  ['Bank transfers between actors', 'savina', 'bank', 'erlang'],
  ['Small tasks', 'tasks', 'small-256', 'piscina'],
  ['Tasks of 10 ms', 'tasks', 'cpu-10ms', 'piscina'],
  ['Raft, 256 concurrent writes to disk', 'raft', 'put-durable-256', 'hashicorp'],
  ['Raft, 256 in memory', 'raft', 'put-memory-256', 'hashicorp:packed'],
  ['Raft, one at a time in memory', 'raft', 'put-memory-1', 'hashicorp'],
  ['PBFT, 256 in memory', 'pbft', 'mac-256', 'raft'],
  ['DHT, 64 concurrent writes to disk', 'dht', 'put-durable-64', 'redis'],
  ['DHT, one read from shared memory', 'dht', 'get-1', 'redis'],
  ['DHT, one read by message', 'dht', 'get-1', 'redis', 'troupe:messages'],
];

const PEERS: Readonly<Record<string, string>> = {
  messageport: 'MessagePort',
  erlang: 'Erlang',
  hashicorp: 'hashicorp/raft',
  'hashicorp:packed': 'hashicorp/raft with added batching',
  raft: "Troupe's Raft",
  redis: `Redis ${SOCKETS_MARK}`,
};

/**
 * Returns the table and its notes as Markdown.
 *
 * @throws Error if a row has not been measured.
 */
export function readmeTable(results: readonly Result[]): string {
  const find = (suite: SuiteName, workload: string, subject: string = 'troupe'): Result => {
    const found = results.find((it) => it.suite === suite && it.workload === workload && it.subject === subject);
    if (found === undefined) throw new Error(`The runs lack ${suite} ${workload} for the subject ${subject}.`);
    return found;
  };
  const rows = ROWS.map(([title, suite, workload, peer, subject]) => {
    const ours = find(suite, workload, subject);
    const ratio = marked(ratioOf(ours, find(suite, workload, peer), title));
    return `| ${title} | ${compact(ours.median)} | **${ratio}** ${PEERS[peer] ?? peer} |`;
  });
  const share = Math.round(find('snapshot', 'under-load-share').median);
  const table = [
    '| Workload | Per second | Speed |',
    '| --- | ---: | --- |',
    ...rows,
    `| Messages, with a snapshot every second | ${compact(find('snapshot', 'under-load').median)} | **${share}%** of the rate without |`,
  ].join('\n');
  return [table, ...footnotes(table)].join('\n\n');
}
