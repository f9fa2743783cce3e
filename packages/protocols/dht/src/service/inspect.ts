/** Operations that ask every member: comparing replicas and reporting status. */
import type { AskOptions } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { limitedCall } from '@troupe/service-kit';
import { activeMembers, type DhtStatus, type Ring, type SyncReport } from '../index.ts';
import type { DhtConnection } from './connection.ts';

/** The result of `check` or `repair`. */
export interface ReplicaReport {
  /** The number of times that a member lacked a version that another replica had. `repair` has fixed them. */
  readonly differences: number;
  /** Up to 100 differences for each member. `member` lacked a version of `key` that `peer` had. */
  readonly samples: readonly { readonly key: string; readonly member: string; readonly peer: string }[];
  /** The members that could not be compared with all their peers. */
  readonly unreachable: readonly string[];
}

/** A member's counts of keys, tombstones, hints and events, and its view of the other members. */
export type MemberStatus = Omit<DhtStatus, 'kind' | 'ring'> & { readonly epoch: number };

/** The result of `status`. */
export interface StoreStatus {
  /** The newest ring that a member or this client knows. `ring.next` is not `null` while the store rebalances. */
  readonly ring: Ring;
  /** The status of each member, or the error from asking it. */
  readonly members: ReadonlyMap<string, MemberStatus | Error>;
  /** The partitions that have lost every replica, and so their keys, as far as the running members have seen. */
  readonly lostPartitions: readonly number[];
}

/** The comparison of a large store takes much longer than an operation on one key. */
export const SYNC_OPTIONS: AskOptions = { timeout: 300_000 };

/** A member may take half of the caller's timeout, so that the answers of the others are returned in time. */
export async function storeStatus(connection: DhtConnection, callTimeout = Infinity): Promise<StoreStatus> {
  const { host, description } = connection;
  const members = await askAll(connection, async (id) => {
    const ask = () => connection.members.ask<DhtStatus>(id, { kind: 'status' }, { timeout: description.timeout });
    const limit = { timeout: callTimeout / 2 };
    const { kind: _kind, ring, ...status } = await limitedCall(host, `the status of ${id}`, limit, ask);
    connection.client.adopt(ring);
    return { ...status, epoch: ring.epoch };
  });
  const lost = [...members.values()].flatMap((status) =>
    status instanceof Error ? [] : (status.lostPartitions ?? []),
  );
  return { ring: connection.client.ring, members, lostPartitions: [...new Set(lost)].sort((a, b) => a - b) };
}

export async function compareReplicas(connection: DhtConnection, kind: 'check' | 'repair'): Promise<ReplicaReport> {
  const reports = await askAll(connection, async (id) => {
    // A member that hangs is skipped after the short timeout.
    await connection.members.ask(id, { kind: 'status' }, { timeout: connection.description.timeout });
    return await connection.members.ask<SyncReport>(id, { kind }, SYNC_OPTIONS);
  });
  const answered = [...reports.values()].filter((report): report is SyncReport => !(report instanceof Error));
  const unreachable = [...reports].flatMap(([id, report]) => (report instanceof Error ? [id] : report.unreachable));
  return {
    differences: answered.reduce((total, { behind }) => total + behind, 0),
    samples: answered.flatMap(({ member, samples }) => samples.map(({ key, peer }) => ({ key, member, peer }))),
    unreachable: [...new Set(unreachable)].sort(),
  };
}

/** Asks every member. A member that fails has its error as the answer. */
export async function askAll<T>(
  connection: DhtConnection,
  ask: (id: NodeId) => Promise<T>,
): Promise<Map<NodeId, T | Error>> {
  connection.mustBeOpen();
  const answers = activeMembers(connection.client.ring).map(
    async ({ id }) => [id, await ask(id).catch((error: unknown) => error as Error)] as const,
  );
  return new Map(await Promise.all(answers));
}
