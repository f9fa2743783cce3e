/** The health and metrics of a store that this process has started. Its Raft group reports itself. */
import {
  addCheck,
  groupFindings,
  type Lifetime,
  type MemberView,
  membersIn,
  watchStoreSize,
} from '@troupe/service-kit';
import { REFILL_ADVICE } from './errors.ts';
import type { DhtHandle } from './handle.ts';
import type { MemberStatus, StoreStatus } from './inspect.ts';
import type { StoreSettings } from './options.ts';

/** What only the controller of this process knows. */
export interface LocalHealth {
  /** The members that are fetching missed writes, or becoming voters. */
  readonly catchingUp: readonly string[];
  /** The members that were stopped because of their files. */
  readonly rejected: ReadonlyMap<string, Error>;
  /** The members whose disk is slow or hung. */
  readonly stalled: readonly string[];
  readonly missingVoters: number;
}

type Settings = Pick<StoreSettings, 'process' | 'storage'> & Partial<Pick<StoreSettings, 'firstRing'>>;

export function monitorStore(
  lifetime: Lifetime,
  handle: Pick<DhtHandle<unknown>, 'status'>,
  settings: Settings,
  localHealth?: (timeout: number) => Promise<LocalHealth>,
): void {
  const { process, storage } = settings;
  const isClustered = process !== undefined;
  watchStoreSize(lifetime, 'dht', storage);
  addCheck(lifetime, 'dht', async ({ timeout }) => {
    const [store, local] = await Promise.all([
      handle.status({ timeout: 0.7 * timeout }),
      localHealth?.(Math.ceil(0.7 * timeout)),
    ]);
    const members = membersOf(store, settings, local);
    const problem = problemsOf(store, settings, local).join(' ') || undefined;
    const samples = [...store.members].flatMap(([member, status]) => {
      if (status instanceof Error || (isClustered && member !== process.self)) return [];
      const labels = { kind: 'dht', name: lifetime.name, member };
      const values = { keys: status.keys, hints: status.hints, lost_partitions: status.lostPartitions.length };
      return Object.entries(values).map(([name, value]) => ({ metric: `troupe.dht.${name}`, labels, value }));
    });
    return { parts: groupFindings(lifetime, 'dht', { isClustered, members, problem }).parts, samples };
  });
}

const isFilling = ({ role }: MemberStatus): boolean => role === 'outside' || role === 'joining';

function membersOf({ members }: StoreStatus, { storage }: Settings, local: LocalHealth | undefined): MemberView[] {
  // A transfer needs every member. After a full stop, the next process may start only when this one is ready.
  const isBlocked = storage !== 'memory' && members.values().some((status) => status instanceof Error);
  return membersIn(new Map([...members, ...(local?.rejected ?? [])]), (status, id) => ({
    problem: status.isOutdated ? `Its files are an older copy. ${REFILL_ADVICE}` : (status.diskFailure ?? undefined),
    isBehind: local?.stalled.includes(id) === true,
    isCatchingUp: !isBlocked && (isFilling(status) || local?.catchingUp.includes(id) === true),
  }));
}

function problemsOf(store: StoreStatus, { process, firstRing }: Settings, local: LocalHealth | undefined): string[] {
  const { ring, members, lostPartitions } = store;
  const count = (ring.next ?? ring.members).length;
  const listed = firstRing?.members.length ?? 0;
  // On threads, only a call of the program changes the members.
  const intended = process === undefined ? Math.min(listed, ring.layout.n) : listed;
  const named = (text: string, test: (status: MemberStatus) => boolean): string | false => {
    const ids = [...members].flatMap(([id, status]) => (status instanceof Error || !test(status) ? [] : [id]));
    return ids.length > 0 && `${text}: ${ids.join(', ')}.`;
  };
  return [
    lostPartitions.length > 0 && `Partitions that have lost every replica: ${lostPartitions.length}.`,
    count < intended &&
      `The store has ${count} of ${intended} members. Add one, or shorten '${process ? 'processes' : 'nodes'}'.`,
    ring.lost.length > 0 && `The replicas that ${ring.lost.join(', ')} held are being rebuilt.`,
    ...[...members].map(([id, status]) => 'memoryProblem' in status && `Member ${id} ${status.memoryProblem}.`),
    named('Waiting for their keys', isFilling),
    (local?.missingVoters ?? 0) > 0 && `Missing voters: ${local?.missingVoters}.`,
  ].filter((problem) => problem !== false);
}
