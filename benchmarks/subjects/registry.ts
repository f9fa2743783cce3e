import type { Subject } from './subject.ts';

/** The module of each subject. A variant such as `troupe:async` is in the module of `troupe`, unless a later entry names it. */
const MODULES: Readonly<Record<string, () => Promise<{ readonly subjects: readonly Subject[] }>>> = {
  troupe: () => import('./troupe.ts'),
  'troupe:0.9.0': () => import('./troupe.release.ts'),
  nact: () => import('./nact.ts'),
  comedy: () => import('./comedy.ts'),
  xstate: () => import('./xstate.ts'),
  effect: () => import('./effect.ts'),
  messageport: () => import('./messageport.ts'),
  comlink: () => import('./comlink.ts'),
  piscina: () => import('./piscina.ts'),
  tinypool: () => import('./tinypool.ts'),
  etcd: () => import('./etcd.ts'),
  hashicorp: () => import('./hashicorp.ts'),
  erlang: () => import('./erlang.ts'),
  msgpackr: () => import('./msgpackr.ts'),
  JSON: () => import('./json.ts'),
  v8: () => import('./v8.ts'),
  structuredClone: () => import('./structured-clone.ts'),
  uuid: () => import('./uuid.ts'),
  '@sapphire/snowflake': () => import('./sapphire-snowflake.ts'),
  hashring: () => import('./hashring.ts'),
  'consistent-hash': () => import('./consistent-hash.ts'),
  empty: () => import('./empty.ts'),
  redis: () => import('./redis.ts'),
  raft: () => import('./raft.ts'),
  'limit:ed25519': () => import('./limit-ed25519.ts'),
  redlock: () => import('./redlock.ts'),
  bullmq: () => import('./bullmq.ts'),
  'graphile-worker': () => import('./graphile-worker.ts'),
  moleculer: () => import('./moleculer.ts'),
  nats: () => import('./nats.ts'),
  'limit:async-queue': () => import('./limit-async-queue.ts'),
  workerd: () => import('./workerd.ts'),
  lmdb: () => import('./lmdb.ts'),
  dbos: () => import('./dbos.ts'),
  'limit:array-queue': () => import('./limit-array-queue.ts'),
  'limit:raw-ring': () => import('./limit-raw-ring.ts'),
  'limit:msgpackr-ring': () => import('./limit-msgpackr-ring.ts'),
  'limit:spin-ring': () => import('./limit-spin-ring.ts'),
  'limit:checks': () => import('./limit-checks.ts'),
  'limit:raft-core': () => import('./limit-raft-core.ts'),
  'limit:three-volumes': () => import('./limit-three-volumes.ts'),
  'limit:event-loop': () => import('./limit-event-loop.ts'),
  'limit:compiled': () => import('./limit-compiled.ts'),
  'limit:sse': () => import('./limit-sse.ts'),
  'limit:synced-write': () => import('./limit-synced-write.ts'),
  'limit:fdatasync-log': () => import('./limit-fdatasync-log.ts'),
};

/** Imports all subjects and collects import errors, so that one broken peer does not stop the others. */
export async function loadSubjects(): Promise<{
  readonly subjects: readonly Subject[];
  readonly broken: readonly { readonly name: string; readonly reason: string }[];
}> {
  const loaded = await Promise.allSettled(Object.values(MODULES).map((load) => load()));
  const names = Object.keys(MODULES);
  return {
    subjects: loaded.flatMap((result) => (result.status === 'fulfilled' ? result.value.subjects : [])),
    broken: loaded.flatMap((result, index) =>
      result.status === 'rejected' ? [{ name: names[index] ?? '', reason: String(result.reason) }] : [],
    ),
  };
}

/** Imports the module of one subject and no other, since a process measures one subject. */
export async function loadSubject(name: string): Promise<Subject> {
  const key = Object.keys(MODULES).findLast((candidate) => name === candidate || name.startsWith(`${candidate}:`));
  const subjects = key === undefined ? [] : (await MODULES[key]?.())?.subjects;
  const subject = subjects?.find((candidate) => candidate.name === name);
  if (subject === undefined) throw new Error(`Expected a known subject, got "${name}"`);
  return subject;
}
