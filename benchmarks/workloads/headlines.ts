/** The comparisons in the README's table and chart. `npm run bench -- --headline` measures only these. */
import type { SuiteName } from './workload.ts';

/** One measurement of Troupe and of the headline's peer. */
export interface Case {
  /** The name of a workload, which is also the name of its main result. */
  readonly workload: string;
  /** The conditions, as the table shows them. */
  readonly label: string;
  /** @default 'troupe' */
  readonly subject?: string;
}

/** A row of the table. */
export interface Headline {
  readonly title: string;
  readonly suite: SuiteName;
  readonly peer: string;
  readonly peerTitle: string;
  /** Whether the peer is a server behind sockets, while Troupe runs in the client's process. */
  readonly onlyPeerUsesSockets?: boolean;
  /** The conditions that suit Troupe: warm code, synchronous handlers and many requests in flight. */
  readonly best?: Case;
  /** The conditions of a typical first program. */
  readonly ordinary?: Case;
}

const inFlight = (prefix: string, count: number): Case => ({
  workload: `${prefix}-${count}`,
  label: `${count} in flight`,
});

const handlers = (workload: string): Pick<Headline, 'best' | 'ordinary'> => ({
  best: { workload, label: 'synchronous handlers' },
  ordinary: { workload, label: 'async handlers', subject: 'troupe:async' },
});

export const HEADLINES: readonly Headline[] = [
  { title: 'Ping-pong on one thread', suite: 'local', peer: 'erlang', peerTitle: 'Erlang', ...handlers('ping-pong') },
  { title: 'Messages to one actor', suite: 'local', peer: 'erlang', peerTitle: 'Erlang', ...handlers('counting') },
  {
    title: 'Messages between threads',
    suite: 'threads',
    peer: 'messageport',
    peerTitle: 'MessagePort',
    best: { workload: 'counting-small', label: 'small, warmed up' },
    ordinary: { workload: 'counting-realistic-cold', label: 'larger, cold start' },
  },
  {
    title: 'Large payloads between threads',
    suite: 'payloads',
    peer: 'messageport',
    peerTitle: 'MessagePort',
    best: { workload: 'objects-100k', label: '100,000 objects' },
    ordinary: { workload: 'buffer-1m', label: '1 MiB buffer' },
  },
  {
    title: 'Requests between threads',
    suite: 'threads',
    peer: 'piscina',
    peerTitle: 'piscina',
    best: inFlight('ask', 256),
    ordinary: inFlight('ask', 1),
  },
  {
    title: 'Tasks in a pool',
    suite: 'tasks',
    peer: 'piscina',
    peerTitle: 'piscina',
    best: { workload: 'small-256', label: 'small, 256 in flight' },
    ordinary: { workload: 'cpu-10ms', label: '10 ms each' },
  },
  {
    title: 'Process start to first reply',
    suite: 'spawn',
    peer: 'piscina',
    peerTitle: 'piscina',
    ordinary: { workload: 'first-reply', label: 'cold start' },
  },
  {
    title: 'Requests between processes',
    suite: 'cluster',
    peer: 'moleculer',
    peerTitle: 'Moleculer',
    best: inFlight('ask', 256),
    ordinary: inFlight('ask', 1),
  },
  {
    title: 'Entities over HTTP',
    suite: 'entities',
    peer: 'workerd',
    peerTitle: 'Durable Objects on workerd',
    best: inFlight('http-increment', 64),
    ordinary: inFlight('http-increment', 1),
  },
  {
    title: 'Durable Raft writes, on threads',
    suite: 'raft',
    peer: 'etcd',
    peerTitle: 'etcd',
    onlyPeerUsesSockets: true,
    best: inFlight('put-durable', 256),
    ordinary: inFlight('put-durable', 1),
  },
  {
    title: 'Durable Raft writes, across processes',
    suite: 'cluster',
    peer: 'etcd',
    peerTitle: 'etcd',
    best: inFlight('raft-put', 256),
  },
  {
    title: 'PBFT commands',
    suite: 'pbft',
    peer: 'raft',
    peerTitle: "Troupe's Raft",
    best: inFlight('mac', 256),
    ordinary: inFlight('mac', 1),
  },
  {
    title: 'DHT reads',
    suite: 'dht',
    peer: 'redis',
    peerTitle: 'Redis',
    onlyPeerUsesSockets: true,
    best: inFlight('get', 64),
    ordinary: inFlight('get', 1),
  },
  {
    title: 'Durable queue jobs',
    suite: 'queue',
    peer: 'bullmq',
    peerTitle: 'BullMQ on Redis',
    onlyPeerUsesSockets: true,
    best: inFlight('jobs', 64),
  },
  {
    title: 'Durable workflows of three steps',
    suite: 'workflow',
    peer: 'dbos',
    peerTitle: 'DBOS on PostgreSQL',
    onlyPeerUsesSockets: true,
    best: inFlight('three-steps', 64),
  },
];

/** Returns the cases that a headline has. */
export function casesOf({ best, ordinary }: Headline): readonly Case[] {
  return [best, ordinary].filter((each) => each !== undefined);
}

/** Returns the two subjects that a case compares: Troupe's, then the peer. */
export function subjectsOf({ peer }: Headline, { subject = 'troupe' }: Case): readonly string[] {
  return [subject, peer];
}

/** Whether a headline needs this measurement. */
export function isHeadline(suite: SuiteName, workload: string, subject: string): boolean {
  return HEADLINES.some(
    (headline) =>
      headline.suite === suite &&
      casesOf(headline).some((each) => each.workload === workload && subjectsOf(headline, each).includes(subject)),
  );
}
