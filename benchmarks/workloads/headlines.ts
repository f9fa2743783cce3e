/**
 * The comparisons that docs/figures.md publishes. `npm run bench -- --headline` measures only these. A headline covers
 * every workload of its suite that both sides run, so that a weak result cannot be left out.
 */
import type { SuiteName } from './workload.ts';

/** A row of the table. */
export interface Headline {
  readonly title: string;
  readonly suite: SuiteName;
  /** Troupe's subjects. Each is compared with the peer. */
  readonly subjects: readonly string[];
  readonly peer: string;
  readonly peerTitle: string;
  /** Whether the peer is a server behind sockets, while Troupe runs in the client's process. */
  readonly onlyPeerUsesSockets?: boolean;
}

const subjects = ['troupe'];

export const HEADLINES: readonly Headline[] = [
  {
    title: 'Actors on one thread',
    suite: 'local',
    subjects: ['troupe', 'troupe:async'],
    peer: 'erlang',
    peerTitle: 'Erlang',
  },
  { title: 'Savina actor programs', suite: 'savina', subjects, peer: 'erlang', peerTitle: 'Erlang' },
  {
    title: 'Fibonacci with asks',
    suite: 'savina',
    subjects: ['troupe:ask'],
    peer: 'erlang:otp',
    peerTitle: 'Erlang gen_server',
  },
  { title: 'Messages between threads', suite: 'threads', subjects, peer: 'messageport', peerTitle: 'MessagePort' },
  { title: 'Tasks in a pool', suite: 'tasks', subjects, peer: 'piscina', peerTitle: 'piscina' },
  { title: 'Tasks in a pool', suite: 'tasks', subjects, peer: 'tinypool', peerTitle: 'tinypool' },
  {
    title: 'Entities over HTTP',
    suite: 'entities',
    subjects: ['troupe', 'troupe:web'],
    peer: 'workerd',
    peerTitle: 'Durable Objects on workerd',
  },
  {
    title: 'Jobs on PostgreSQL',
    suite: 'queue',
    subjects: ['troupe:postgres'],
    peer: 'graphile-worker',
    peerTitle: 'Graphile Worker',
  },
  {
    title: 'Workflows on PostgreSQL',
    suite: 'workflow',
    subjects: ['troupe:postgres'],
    peer: 'dbos',
    peerTitle: 'DBOS',
  },
  { title: 'Raft on threads', suite: 'raft', subjects, peer: 'etcd', peerTitle: 'etcd', onlyPeerUsesSockets: true },
  { title: 'Raft on threads', suite: 'raft', subjects, peer: 'hashicorp', peerTitle: 'hashicorp/raft' },
  {
    title: 'Raft on threads',
    suite: 'raft',
    subjects,
    peer: 'hashicorp:packed',
    peerTitle: 'hashicorp/raft, packed puts',
  },
  {
    title: 'Raft on one thread',
    suite: 'raft',
    subjects: ['troupe:one-thread'],
    peer: 'hashicorp',
    peerTitle: 'hashicorp/raft',
  },
  { title: 'PBFT', suite: 'pbft', subjects, peer: 'raft', peerTitle: "Troupe's Raft" },
  {
    title: 'PBFT with signatures',
    suite: 'pbft',
    subjects,
    peer: 'limit:ed25519',
    peerTitle: 'the limit of Ed25519',
  },
  {
    title: 'DHT on threads',
    suite: 'dht',
    subjects: ['troupe', 'troupe:messages'],
    peer: 'redis',
    peerTitle: 'Redis',
    onlyPeerUsesSockets: true,
  },
];

/** Further published measurements, which are in no headline. */
const OTHERS: readonly (readonly [SuiteName, workload: string, ...subjects: string[]])[] = [
  ['spawn', 'first-reply', 'troupe', 'piscina'],
  ['raft', 'first-put', 'troupe'],
  ['snapshot', 'under-load', 'troupe'],
  ['snapshot', 'real-json', 'troupe', 'JSON', 'v8'],
];

/** Returns the subjects whose figures are published for a workload, out of those that can run it. */
export function publishedSubjects(suite: SuiteName, workload: string, able: readonly string[]): readonly string[] {
  const [, , ...others] = OTHERS.find((other) => other[0] === suite && other[1] === workload) ?? [];
  return [...comparedSubjects(suite, able), ...others];
}

function comparedSubjects(suite: SuiteName, able: readonly string[]): readonly string[] {
  return HEADLINES.filter((headline) => headline.suite === suite && able.includes(headline.peer)).flatMap(
    (headline) => {
      const ours = headline.subjects.filter((name) => able.includes(name));
      return ours.length === 0 ? [] : [...ours, headline.peer];
    },
  );
}
