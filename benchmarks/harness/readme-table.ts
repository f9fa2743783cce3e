/** Renders the README's performance table. Where Troupe loses a workload of a suite, the table has such a row too. */
import type { SuiteName } from '../workloads/workload.ts';
import { footnotes, marked, ratioOf, SOCKETS_MARK } from './ratios.ts';
import { compact } from './report.ts';
import type { Result } from './result.ts';

/** Each workload measures a rate or a time. A row with several workloads or subjects shows their range. */
interface Row {
  readonly title: string;
  readonly suite: SuiteName;
  /** @default all that Troupe and the peers run */
  readonly workloads?: readonly string[];
  readonly peers: readonly string[];
  /** @default ['troupe'] */
  readonly subjects?: readonly string[];
}

const HASHICORP = ['hashicorp', 'hashicorp:packed'];
const SMALL_MESSAGES = ['counting-small', 'counting-realistic'];
const REAL_VALUES = ['real-json', 'real-text'];

const ROWS: readonly Row[] = [
  {
    title: 'Small one-way messages between threads',
    suite: 'threads',
    workloads: SMALL_MESSAGES,
    peers: ['messageport'],
  },
  {
    title: 'Asks between threads with real JSON and text',
    suite: 'threads',
    workloads: REAL_VALUES,
    peers: ['messageport'],
  },
  {
    title: 'Messages before warm-up',
    suite: 'threads',
    workloads: ['counting-realistic-cold'],
    peers: ['messageport'],
  },
  { title: 'Time to the first reply', suite: 'spawn', workloads: ['first-reply'], peers: ['piscina'] },
  { title: 'Actors on one thread', suite: 'local', peers: ['erlang'], subjects: ['troupe', 'troupe:async'] },
  { title: 'Bank transfers between actors', suite: 'savina', workloads: ['bank'], peers: ['erlang'] },
  { title: 'Small tasks', suite: 'tasks', workloads: ['small-256'], peers: ['piscina'] },
  { title: 'Tasks with real JSON and text', suite: 'tasks', workloads: REAL_VALUES, peers: ['piscina'] },
  { title: 'Raft, 256 concurrent puts to disk', suite: 'raft', workloads: ['put-durable-256'], peers: HASHICORP },
  { title: 'Raft, 256 puts in memory', suite: 'raft', workloads: ['put-memory-256'], peers: HASHICORP },
  { title: 'Raft, sequential puts in memory', suite: 'raft', workloads: ['put-memory-1'], peers: HASHICORP },
  { title: 'Raft, 16 puts of real JSON to disk', suite: 'raft', workloads: ['put-real-json'], peers: ['etcd'] },
  { title: 'PBFT, 256 commands in memory', suite: 'pbft', workloads: ['mac-256'], peers: ['raft'] },
  { title: 'DHT, 64 concurrent writes to disk', suite: 'dht', workloads: ['put-durable-64'], peers: ['redis'] },
  { title: 'DHT, one read from shared memory', suite: 'dht', workloads: ['get-1'], peers: ['redis'] },
  {
    title: 'DHT, one read by message',
    suite: 'dht',
    workloads: ['get-1'],
    peers: ['redis'],
    subjects: ['troupe:messages'],
  },
];

const REMARKS = "PBFT's row compares both protocols on a counter. The DHT writes three copies, and Redis one.";

const PEERS: Readonly<Record<string, string>> = {
  messageport: 'MessagePort',
  erlang: 'Erlang',
  hashicorp: 'hashicorp/raft',
  'hashicorp:packed': 'with added batching',
  raft: "Troupe's Raft",
  etcd: `etcd ${SOCKETS_MARK}`,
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
  const rows = ROWS.map(({ title, suite, workloads, peers, subjects = ['troupe'] }) => {
    const isCompared = ({ workload }: Result): boolean =>
      results.some((it) => it.suite === suite && it.workload === workload && it.subject === peers[0]);
    const ours =
      workloads?.flatMap((workload) => subjects.map((subject) => find(suite, workload, subject))) ??
      results.filter((it) => it.suite === suite && subjects.includes(it.subject) && isCompared(it));
    if (ours.length === 0) throw new Error(`The runs lack the suite ${suite}.`);
    const speeds = peers.map((peer) => {
      const ratios = ours.map((each) => {
        const theirs = find(suite, each.workload, peer);
        return each.unit === 'ms' ? ratioOf(theirs, each, title) : ratioOf(each, theirs, title);
      });
      return `**${rangeOf(ratios, ({ value }) => value, marked)}** ${PEERS[peer] ?? peer}`;
    });
    const rates = rangeOf(
      ours,
      ({ median }) => median,
      ({ median, unit }) => (unit === 'ms' ? `${compact(median)} ms` : compact(median)),
    );
    return `| ${title} | ${rates} | ${speeds.join(', ')} |`;
  });
  const share = Math.round(find('snapshot', 'under-load-share').median);
  const table = [
    '| Workload | Per second, or time | Speed |',
    '| --- | ---: | --- |',
    ...rows,
    `| Messages, with a snapshot every second | ${compact(find('snapshot', 'under-load').median)} | **${share}%** of the rate without |`,
  ].join('\n');
  return [table, REMARKS, ...footnotes(table)].join('\n\n');
}

function rangeOf<T>(items: readonly T[], measure: (item: T) => number, show: (item: T) => string): string {
  const sorted = items.toSorted((a, b) => measure(a) - measure(b));
  return [...new Set([sorted[0], sorted.at(-1)].map((item) => show(item as T)))].join(' to ');
}
