/** Operations that ask every member: listing keys, comparing replicas and reporting status. */
import type { AskOptions } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { limitedCall } from '@troupe/service-kit';
import { activeMembers, type DhtStatus, type Ring, type ScanReply, type SyncReport } from '../index.ts';
import type { Connection } from './connection.ts';
import { dhtError } from './errors.ts';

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
}

const SCAN_PAGE_KEYS = 2_000;
/** The comparison of a large store takes much longer than an operation on one key. */
const SYNC_OPTIONS: AskOptions = { timeout: 300_000 };

/** A member may take half of the caller's timeout, so that the answers of the others are returned in time. */
export async function storeStatus(connection: Connection, callTimeout = Infinity): Promise<StoreStatus> {
  const { host, description } = connection;
  const members = await askAll(connection, async (id) => {
    const ask = () => connection.members.ask<DhtStatus>(id, { kind: 'status' }, { timeout: description.timeout });
    const limit = { timeout: callTimeout / 2 };
    const { kind: _kind, ring, ...status } = await limitedCall(host, `the status of ${id}`, limit, ask);
    connection.client.adopt(ring);
    return { ...status, epoch: ring.epoch };
  });
  return { ring: connection.client.ring, members };
}

export async function compareReplicas(connection: Connection, kind: 'check' | 'repair'): Promise<ReplicaReport> {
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

/** Lists the keys of a store by scanning its members. */
export async function listKeys(connection: Connection, prefix: string): Promise<string[]> {
  const keys = new Set<string>();
  await scanMembers(connection, prefix, ({ key }) => keys.add(key));
  return [...keys].sort();
}

/** Visits every replica of every key. A write that W members acknowledged is found unless W members fail to answer. */
export async function scanMembers(
  connection: Connection,
  prefix: string,
  visit: (item: ScanReply['items'][number]) => void,
): Promise<void> {
  const { timeout, w } = connection.description;
  const scans = await askAll(connection, async (id) => {
    for (let cursor: number | null = 0; cursor !== null; ) {
      const request = { kind: 'scan', cursor, limit: SCAN_PAGE_KEYS, prefix } as const;
      const page: ScanReply = await connection.members.ask<ScanReply>(id, request, { timeout });
      for (const item of page.items) visit(item);
      cursor = page.cursor;
    }
  });
  const failed = [...scans.keys()].filter((id) => scans.get(id) instanceof Error);
  if (failed.length < Math.min(w, scans.size)) return;
  const message = `Cannot list the keys: members ${failed.join(', ')} did not answer. Retry later.`;
  throw dhtError('TROUPE_DHT_UNAVAILABLE', message);
}

async function askAll<T>(connection: Connection, ask: (id: NodeId) => Promise<T>): Promise<Map<NodeId, T | Error>> {
  connection.mustBeOpen();
  const answers = activeMembers(connection.client.ring).map(
    async ({ id }) => [id, await ask(id).catch((error: unknown) => error as Error)] as const,
  );
  return new Map(await Promise.all(answers));
}
