import { installedRuntime } from './installed-runtime.ts';
import type { Subject } from './subject.ts';
import { check } from './troupe.check.ts';
import { clocks } from './troupe.clocks.ts';
import { codec, copy } from './troupe.codec.ts';
import { dht } from './troupe.dht.ts';
import { explorer } from './troupe.explore.ts';
import { hashRing } from './troupe.hash-ring.ts';
import { createOneByOne, local, spawn, threadRing } from './troupe.local.ts';
import { membership } from './troupe.membership.ts';
import { pbft } from './troupe.pbft.ts';
import { raft } from './troupe.raft.ts';
import { sim } from './troupe.sim.ts';
import { snapshot } from './troupe.snapshot.ts';
import { start } from './troupe.start.ts';
import { storage } from './troupe.storage.ts';
import { floods, recorded, threads } from './troupe.threads.ts';

const installed = { kind: 'troupe', preload: installedRuntime } as const;

export const subjects: readonly Subject[] = [
  {
    name: 'troupe',
    ...installed,
    note: 'Troupe with its default options, including value checks, bounded mailboxes and supervision',
    suites: {
      local: local.inc,
      spawn: { ...spawn, ...start },
      threads,
      codec,
      sim: { ...sim, ...explorer },
      check,
      clocks,
      snapshot,
      storage,
      raft,
      membership,
      'hash-ring': hashRing,
      dht,
      pbft,
    },
  },
  {
    name: 'troupe:object',
    ...installed,
    note: 'the same with an object for a message, checked and copied',
    suites: { local: local.object },
  },
  {
    name: 'troupe:share',
    ...installed,
    note: 'the same with an object sent by share(), neither checked nor copied',
    suites: { local: local.share },
  },
  { name: 'troupe:async', ...installed, note: 'the same with async handlers', suites: { local: local.async } },
  {
    name: 'troupe:listing',
    ...installed,
    note: 'with TROUPE_V8_INTRINSICS=off: the properties of every object are listed, where its hidden class would tell',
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
    name: 'troupe:one-by-one',
    ...installed,
    note: 'each actor has stopped before the next is made, and so has a turn of its node to itself',
    suites: { spawn: { create: createOneByOne } },
  },
  {
    name: 'troupe:sources',
    kind: 'troupe',
    note: 'the two hundred modules of this workspace, not the few files that its runtime is published as',
    suites: { local: { 'thread-ring': threadRing }, spawn: start },
  },
  {
    name: 'troupe:copy',
    ...installed,
    note: 'what a send within a thread does to a message',
    suites: { codec: copy },
  },
];
