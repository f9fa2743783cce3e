/** Runs the workload, waits until the store reports that it has converged, reads every key, and reports the history. */

import type { NodeId } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';
import type { Ring } from '../index.ts';
import { orSet } from '../service/crdt.ts';
import { CrdtWriters } from '../service/crdt-writers.ts';
import { Evictor } from './evictor.ts';
import { AUDITOR, expiresSoon, type Logged } from './history.ts';
import type { Node } from './node.ts';
import { Operator } from './operator.ts';
import { FAMILIES, newClient, RandomClient, type Workload } from './random-client.ts';
import { isSloppy, Remote } from './remote.ts';
import { mergedSet, SetSession, type Writers } from './set-session.ts';
import { type OpenTable, openTable } from './shared-memory.ts';

export const SAFETY_TICKS = 900;
const SESSIONS = 3;
const POLL_TICKS = 40;

/** The parts of a client that an injected bug can replace. */
export interface ClientParts {
  /** Creates the source of one session's CRDT writer ids. */
  readonly newWriters: (newId: () => string) => Writers;
  /** Without it, clients only send messages. */
  readonly openTable: OpenTable | undefined;
}

const PARTS: ClientParts = { newWriters: (newId) => new CrdtWriters(newId), openTable };

export function useStore(world: ClientWorld<Node>, replaced: Partial<ClientParts> = {}): void {
  const remote = new Remote(world);
  remote.member(remote.pick('first contact', world.nodes), { kind: 'status' }, (status) => {
    if (typeof status === 'string' || status.kind !== 'status') useStore(world, replaced);
    else runWorkload(remote, status.ring, { ...PARTS, ...replaced });
  });
}

function runWorkload(remote: Remote, ring: Ring, { newWriters, openTable }: ClientParts): void {
  const { world } = remote;
  const families = [remote.pick('first key family', FAMILIES), remote.pick('second key family', FAMILIES)];
  const losesData = world.choose('data loss', 2) === 1;
  const workload: Workload = {
    remote,
    ring,
    endsAt: SAFETY_TICKS,
    losesData,
    families,
    log: [],
    listings: [],
    setChanges: [],
    events: 0,
  };
  const usesSets = ring.layout.conflicts === 'siblings' && world.choose('merge function', 3) === 2;
  const clients: { run(done: () => void): void }[] = Array.from({ length: SESSIONS }, (_, id) =>
    usesSets ? new SetSession(id, workload, newWriters) : new RandomClient(id, workload, openTable),
  );
  if (!usesSets && world.choose('eviction', 3) === 2) clients.push(new Evictor(workload));
  let running = clients.length + 1;
  const done = (): void => {
    if (--running === 0) awaitConvergence(workload);
  };
  for (const client of clients) client.run(done);
  const operator = new Operator(workload);
  if (world.choose('failure detector', 4) > 0) operator.suspect();
  if (world.choose('ring changes', 4) > 0) operator.run(done);
  else done();
}

function awaitConvergence(workload: Workload): void {
  const { remote } = workload;
  const { world } = remote;
  const again = (): void => world.after(POLL_TICKS, () => awaitConvergence(workload));
  remote.members(world.nodes, { kind: 'status' }, (replies) => {
    const statuses = replies.filter((reply) => reply.kind === 'status');
    const ring = statuses.map((status) => status.ring).sort((a, b) => b.epoch - a.epoch)[0];
    const isClean = (id: NodeId): boolean =>
      statuses.some(
        (it) =>
          it.member === id && it.role === 'active' && it.ring.epoch === ring?.epoch && it.hints + it.tombstones === 0,
      );
    if (ring?.next !== null || !ring.members.every(({ id }) => isClean(id))) return again();
    remote.members(world.nodes, { kind: 'check' }, (reports) => {
      const agreeing = reports.filter((it) => it.kind === 'sync' && it.behind === 0 && it.unreachable.length === 0);
      if (agreeing.length === world.nodes.length) audit({ ...workload, ring }, again);
      else again();
    });
  });
}

function audit(workload: Workload, again: () => void): void {
  const { remote, ring, log, listings, setChanges, losesData } = workload;
  const auditor = new RandomClient(AUDITOR, workload);
  const keys = new Set(log.flatMap(({ operation }) => (operation.level === 'strong' ? [] : [operation.key])));
  const sets = new Map(setChanges.map(({ key }): [string, readonly string[]] => [key, []]));
  let remaining = keys.size + sets.size + 1;
  let hasFailed = false;
  const done = (): void => {
    if (--remaining > 0) return;
    if (hasFailed) return again();
    const report = {
      log,
      listings,
      setChanges,
      sets,
      losesData,
      hasSiblings: ring.layout.conflicts === 'siblings',
      replicas: ring.layout.n,
      isSloppy: isSloppy(ring.layout),
    };
    remote.world.request(remote.world.nodes[0] as NodeId, { side: 'observer', report });
  };
  for (const key of keys) {
    auditor.submit({ kind: 'get', key, level: 'eventual', r: ring.layout.n }, (result) => {
      const isDue = (put: Logged): boolean =>
        expiresSoon(put) && result.kind === 'read' && result.values.includes(`v${put.began}`);
      hasFailed ||= result.kind !== 'read' || log.some(isDue);
      done();
    });
  }
  for (const key of sets.keys()) {
    newClient(workload).submit({ kind: 'get', key, r: ring.layout.n }, (result) => {
      if (result.kind === 'read') sets.set(key, orSet.values(mergedSet(result.values)));
      else hasFailed = true;
      done();
    });
  }
  done();
}
