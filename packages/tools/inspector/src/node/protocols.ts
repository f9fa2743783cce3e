/** Reads consensus groups, the DHT's ring and held locks through the handles of their services. */

import { type BareKernel, Monitor } from '@troupe/actors/host';
import type { DhtHandle } from '@troupe/dht/service';
import type { Locks } from '@troupe/lock/service';
import type { PaxosStatus } from '@troupe/paxos';
import type { PbftStatus } from '@troupe/pbft';
import type { RaftStatus } from '@troupe/raft';
import type { RaftHandle } from '@troupe/raft/service';
import type { ServiceHandle } from '@troupe/service-kit';
import { CoreHandle } from '@troupe/service-kit/internal';
import {
  type HeldLock,
  type Member,
  PAGE_SIZE,
  type Params,
  type Ring,
  type RingMember,
  type Service,
} from '../answers.ts';
import { oneOf, required } from '../params.ts';
import { handleOf, LIMITS } from './services.ts';

export const CONSENSUS = ['raft', 'paxos', 'pbft'] as const;
/** Short, so that a member that is down does not hide an election. */
const STATUS_LIMITS = { timeout: 500 } as const;

const MEMBER_OF = {
  raft: (status: RaftStatus): Omit<Member, 'id'> => ({
    role: status.role,
    term: status.term,
    isWitness: status.configuration.witnesses.includes(status.self) || undefined,
    last: status.lastLogIndex,
    committed: status.commitIndex,
    problem: status.diskFailure ?? (status.isRestoring ? 'It is restoring a snapshot.' : undefined),
  }),
  paxos: ({ role, ballot, chosen, diskFailure }: PaxosStatus): Omit<Member, 'id'> => ({
    role,
    term: ballot,
    last: chosen,
    committed: chosen,
    problem: diskFailure ?? undefined,
  }),
  pbft: ({ mode, self, primary, epoch, view, lastExecuted, equivocators }: PbftStatus): Omit<Member, 'id'> => ({
    role: mode !== 'normal' ? mode : self === primary ? 'primary' : 'backup',
    epoch,
    term: view,
    last: lastExecuted,
    committed: lastExecuted,
    problem: equivocators.length > 0 ? `It has seen conflicting messages from ${equivocators.join(', ')}.` : undefined,
  }),
};

const definedMember = ({ hasLeft }: { hasLeft?: true }): Omit<Member, 'id'> => ({ role: hasLeft ? 'left' : 'up' });

/** Lists the services from `defineService` and `defineProtocol`. Their kind is the name of their definition. */
export function listDefined(kernel: BareKernel): Service[] {
  const entries = [...kernel.use(Monitor).services].filter(({ handle }) => handle instanceof CoreHandle);
  return entries.map(({ kind, name }) => ({ kind, name, node: kernel.name }));
}

export async function readMembers(kernel: BareKernel, params: Params): Promise<Member[]> {
  const handle = handleOf<ServiceHandle<ReadonlyMap<string, object>>>(kernel, params, [required(params, 'kind')]);
  const memberOf = handle instanceof CoreHandle ? definedMember : MEMBER_OF[oneOf(params, 'kind', CONSENSUS)];
  return [...(await handle.status(STATUS_LIMITS))].map(([id, status]) =>
    status instanceof Error
      ? { id, role: 'unreachable', problem: status.message }
      : { id, ...memberOf(status as never) },
  );
}

export async function transferLeadership(kernel: BareKernel, params: Params): Promise<void> {
  const handle = handleOf<RaftHandle<never, never, unknown, unknown>>(kernel, params, ['raft']);
  await handle.transferLeadership(required(params, 'to'), LIMITS);
}

export async function readRing(kernel: BareKernel, params: Params): Promise<Ring> {
  const { ring, members, lostPartitions } = await handleOf<DhtHandle>(kernel, params, ['dht']).status(STATUS_LIMITS);
  // The service has loaded this package already. Other nodes do not need it.
  const placement = (await import('@troupe/dht')).placementOf(ring);
  const ids = [...members.keys()];
  const memberOf = (id: string): RingMember => {
    const status = members.get(id);
    const replicas = placement.filter(({ owners }) => owners.includes(id as never)).length;
    if (status === undefined || status instanceof Error) return { id, role: 'unreachable', replicas };
    return { id, role: status.role, replicas, keys: status.keys, hints: status.hints, transfer: status.transfer };
  };
  return {
    epoch: ring.epoch,
    copies: ring.layout.n,
    members: ids.map(memberOf),
    owners: placement.map(({ owners }) => ids.indexOf(owners[0] as string)),
    moving: placement.flatMap(({ next }, partition) => (next === null ? [] : [partition])),
    lost: lostPartitions.length,
  };
}

export async function listLocks(kernel: BareKernel, params: Params): Promise<HeldLock[]> {
  const query = { search: params['search'] ?? '', limit: PAGE_SIZE };
  const locks = await handleOf<Locks>(kernel, params, ['lock']).listHeld(query, LIMITS);
  return locks.map(({ key, token, claims, waiting }) => {
    const [{ owner, ttl }, ...waiters] = claims.map((details) => JSON.parse(details));
    return { key, token, owner, ttl, waiters: waiters.map((waiter) => waiter.owner), waiting };
  });
}
