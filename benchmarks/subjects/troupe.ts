import { withoutNats } from '../peers/nats/processes.ts';
import { withoutPostgres } from '../peers/postgres/server.ts';
import { installedRuntime } from './installed-runtime.ts';
import type { Subject } from './subject.ts';
import { check } from './troupe.check.ts';
import { clocks } from './troupe.clocks.ts';
import { cluster } from './troupe.cluster.ts';
import { codec, copy } from './troupe.codec.ts';
import { commit } from './troupe.commit.ts';
import { dht, dhtByMessage } from './troupe.dht.ts';
import { emptyEntities, entities, noTellEntities, webEntities } from './troupe.entities.ts';
import { explorer } from './troupe.explore.ts';
import { hashRing } from './troupe.hash-ring.ts';
import { idle, idleNodes } from './troupe.idle.ts';
import { createOneByOne, local, spawn, threadRing } from './troupe.local.ts';
import { lock } from './troupe.lock.ts';
import { membership } from './troupe.membership.ts';
import { paxos } from './troupe.paxos.ts';
import { payloads } from './troupe.payloads.ts';
import { parties } from './troupe.pbft.parties.ts';
import { pbft } from './troupe.pbft.ts';
import { jobsInProcesses } from './troupe.queue.processes.ts';
import { postgresJobs, queue } from './troupe.queue.ts';
import { firstPut } from './troupe.raft.first-put.ts';
import { raft, raftOnOneThread } from './troupe.raft.ts';
import { saga } from './troupe.saga.ts';
import { savina, savinaWithAsks } from './troupe.savina.ts';
import { sim } from './troupe.sim.ts';
import { snapshot } from './troupe.snapshot.ts';
import { packedFirstReply, start, stopOnThreads } from './troupe.start.ts';
import { storage } from './troupe.storage.ts';
import { tasks } from './troupe.tasks.ts';
import { floods, inspected, recorded, threads } from './troupe.threads.ts';
import { postgresWorkflow, shortWorkflow, workflow } from './troupe.workflow.ts';

const installed = { kind: 'troupe', preload: installedRuntime } as const;

export const subjects: readonly Subject[] = [
  {
    name: 'troupe',
    ...installed,
    note: 'Troupe with its default options, including value checks, bounded mailboxes and supervision',
    suites: {
      local: local.inc,
      spawn: { ...spawn, ...start, 'stop-on-threads': stopOnThreads, 'first-reply': packedFirstReply },
      threads,
      tasks,
      payloads,
      codec,
      savina,
      sim: { ...sim, ...explorer },
      check,
      clocks,
      snapshot,
      storage,
      raft: { ...raft, 'first-put': () => firstPut() },
      membership,
      'hash-ring': hashRing,
      dht,
      pbft,
      cluster,
      workflow,
      entities,
      queue,
      commit,
      saga,
      lock,
      paxos,
      idle,
    },
  },
  {
    name: 'troupe:object',
    ...installed,
    note: 'messages are objects, which are checked and copied',
    suites: { local: local.object },
  },
  {
    name: 'troupe:share',
    ...installed,
    note: 'messages are objects sent with share(), which are neither checked nor copied',
    suites: { local: local.share },
  },
  { name: 'troupe:async', ...installed, note: 'with async handlers', suites: { local: local.async } },
  {
    name: 'troupe:ask',
    ...installed,
    note: 'each parent asks its children, and then stops them',
    suites: { savina: savinaWithAsks },
  },
  {
    name: 'troupe:listing',
    ...installed,
    note: 'with TROUPE_V8_INTRINSICS=off, so every object is checked by listing its properties instead of by its hidden class',
    environment: { TROUPE_V8_INTRINSICS: 'off' },
    suites: { threads: floods },
  },
  {
    name: 'troupe:clock',
    ...installed,
    note: 'with a Lamport clock: every message is stamped',
    suites: { threads: recorded({ clock: 'lamport' }) },
  },
  {
    name: 'troupe:trace',
    ...installed,
    note: 'with a trace: sends, receipts and handlers are recorded',
    suites: { threads: recorded({ trace: true }) },
  },
  {
    name: 'troupe:vector',
    ...installed,
    note: 'with a vector clock and a trace',
    suites: { threads: recorded({ clock: 'vector', trace: true }) },
  },
  {
    name: 'troupe:inspected',
    ...installed,
    note: 'with an inspector whose overview is requested four times a second; the page requests it once a second',
    suites: { threads: inspected },
  },
  {
    name: 'troupe:messages',
    ...installed,
    note: 'every get goes to the replicas by message, instead of reading their tables in shared memory',
    suites: { dht: dhtByMessage },
  },
  {
    name: 'troupe:2',
    ...installed,
    note: 'with two worker nodes',
    suites: { idle: { 'nodes-32': () => idleNodes(2) } },
  },
  {
    name: 'troupe:one-thread',
    ...installed,
    note: "all three members run on the caller's thread, so the group tolerates no thread's crash",
    suites: { raft: raftOnOneThread },
  },
  {
    name: 'troupe:one-by-one',
    ...installed,
    note: 'each actor stops before the next is spawned, so spawns are not batched',
    suites: { spawn: { create: createOneByOne } },
  },
  {
    name: 'troupe:sources',
    kind: 'troupe',
    note: 'the unbundled workspace sources instead of the published runtime',
    suites: { local: { 'thread-ring': threadRing }, spawn: start },
  },
  {
    name: 'troupe:copy',
    ...installed,
    note: 'the check and copy applied to a message sent within a thread',
    suites: { codec: copy },
  },
  {
    name: 'troupe:postgres',
    ...installed,
    note: 'on a PostgreSQL server with default settings behind a loopback socket, with four connections',
    unavailable: withoutPostgres,
    suites: {
      workflow: postgresWorkflow,
      queue: {
        'jobs-processes-64': () => jobsInProcesses('postgres'),
        'enqueue-1-remote': () => jobsInProcesses('postgres', true),
        'keyed-jobs-64': () => postgresJobs(true),
      },
    },
  },
  {
    name: 'troupe:postgres-plain',
    ...installed,
    note: 'the jobs of troupe:postgres without ordering keys',
    unavailable: withoutPostgres,
    suites: { queue: { 'keyed-jobs-64': () => postgresJobs(false) } },
  },
  {
    name: 'troupe:nats',
    ...installed,
    note: 'with NATS between the processes; queues have the store of troupe:postgres',
    unavailable: () => withoutPostgres() ?? withoutNats(),
    suites: {
      queue: { 'jobs-processes-64': () => jobsInProcesses('nats') },
      pbft: { 'parties-256': () => parties('nats') },
    },
  },
  { name: 'troupe:short', ...installed, note: 'with a history of 100 entries', suites: { workflow: shortWorkflow } },
  {
    name: 'troupe:web',
    ...installed,
    note: 'through the gateway: calls on a plain JSON route with request ids, and followers in sessions over HTTP',
    suites: { entities: webEntities },
  },
  {
    name: 'troupe:empty',
    ...installed,
    note: 'the conversations start empty, and the board has no cards',
    suites: { entities: emptyEntities },
  },
  { name: 'troupe:no-tell', ...installed, note: 'the debit without its tell', suites: { entities: noTellEntities } },
];
