/** Runs the workload, waits until the store reports that it has converged, reads every key, and reports the history. */

import type { NodeId } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';
import type { DhtReply, DhtRequest, Ring } from '../index.ts';
import { AUDITOR } from './history.ts';
import type { Node } from './node.ts';
import { Operator } from './operator.ts';
import { Remote } from './remote.ts';
import { FAMILIES, Session, type Workload } from './session.ts';

const SESSIONS = 3;
const POLL_TICKS = 40;

export function useStore(world: ClientWorld<Node>, endsAt: number): void {
  const remote = new Remote(world);
  remote.member(remote.pick('first contact', world.nodes), { kind: 'status' }, (status) => {
    if (typeof status === 'string' || status.kind !== 'status') useStore(world, endsAt);
    else runWorkload(remote, status.ring, endsAt);
  });
}

function runWorkload(remote: Remote, ring: Ring, endsAt: number): void {
  const { world } = remote;
  const families = [remote.pick('first key family', FAMILIES), remote.pick('second key family', FAMILIES)];
  const losesData = world.choose('data loss', 2) === 1;
  const workload: Workload = { remote, ring, endsAt, losesData, families, log: [], events: 0 };
  let running = SESSIONS + 1;
  const done = (): void => {
    if (--running === 0) awaitConvergence(workload);
  };
  for (let id = 0; id < SESSIONS; id++) new Session(id, workload).run(done);
  const operator = new Operator(workload);
  if (world.choose('failure detector', 4) > 0) operator.suspect();
  if (world.choose('ring changes', 4) > 0) operator.run(done);
  else done();
}

function awaitConvergence(workload: Workload): void {
  const { remote } = workload;
  const { world } = remote;
  const again = (): void => world.after(POLL_TICKS, () => awaitConvergence(workload));
  askAll(remote, { kind: 'status' }, (replies) => {
    const statuses = replies.filter((reply) => reply.kind === 'status');
    const ring = statuses.map((status) => status.ring).sort((a, b) => b.epoch - a.epoch)[0];
    const isClean = (id: NodeId): boolean =>
      statuses.some(
        (it) =>
          it.member === id && it.role === 'active' && it.ring.epoch === ring?.epoch && it.hints + it.tombstones === 0,
      );
    if (ring?.next !== null || !ring.members.every(({ id }) => isClean(id))) return again();
    askAll(remote, { kind: 'check' }, (reports) => {
      const agreeing = reports.filter((it) => it.kind === 'sync' && it.behind === 0 && it.unreachable.length === 0);
      if (agreeing.length === world.nodes.length) audit({ ...workload, ring }, again);
      else again();
    });
  });
}

function audit(workload: Workload, again: () => void): void {
  const { remote, ring, log, losesData } = workload;
  const auditor = new Session(AUDITOR, workload);
  const keys = new Set(log.flatMap(({ operation }) => (operation.level === 'strong' ? [] : [operation.key])));
  let remaining = keys.size + 1;
  let hasFailed = false;
  const done = (): void => {
    if (--remaining > 0) return;
    if (hasFailed) return again();
    const report = { log, losesData, hasSiblings: ring.layout.conflicts === 'siblings' };
    remote.world.request(remote.world.nodes[0] as NodeId, { side: 'observer', report });
  };
  for (const key of keys) {
    auditor.submit({ kind: 'get', key, level: 'eventual', r: ring.layout.n }, (result) => {
      hasFailed ||= result.kind !== 'read';
      done();
    });
  }
  done();
}

function askAll(remote: Remote, request: DhtRequest, done: (replies: readonly DhtReply[]) => void): void {
  const { nodes } = remote.world;
  const replies: DhtReply[] = [];
  let remaining = nodes.length;
  for (const node of nodes) {
    remote.member(node, request, (reply) => {
      if (typeof reply !== 'string') replies.push(reply);
      if (--remaining === 0) done(replies);
    });
  }
}
