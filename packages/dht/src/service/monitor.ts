/** The health and metrics of a store that this process has started. Its Raft group reports itself. */
import { addCheck, groupFindings, type Lifetime, membersIn, watchStoreSize } from '@troupe/service-kit';
import type { DhtHandle } from './handle.ts';
import type { StoreSettings } from './options.ts';

export function monitorStore(
  lifetime: Lifetime,
  handle: Pick<DhtHandle<unknown>, 'status'>,
  { process, storage }: Pick<StoreSettings, 'process' | 'storage'>,
): void {
  const isClustered = process !== undefined;
  watchStoreSize(lifetime, 'dht', storage);
  addCheck(lifetime, 'dht', async ({ timeout }) => {
    const { members: statuses, lostPartitions } = await handle.status({ timeout: 0.7 * timeout });
    const members = membersIn(statuses);
    const lost = lostPartitions.length;
    const problem = lost === 0 ? undefined : `Partitions that have lost every replica: ${lost}.`;
    const samples = [...statuses].flatMap(([member, status]) => {
      if (status instanceof Error || (isClustered && member !== process.self)) return [];
      const labels = { kind: 'dht', name: lifetime.name, member };
      const values = { keys: status.keys, hints: status.hints, lost_partitions: status.lostPartitions.length };
      return Object.entries(values).map(([name, value]) => ({ metric: `troupe.dht.${name}`, labels, value }));
    });
    return { parts: groupFindings(lifetime, 'dht', { isClustered, members, problem }).parts, samples };
  });
}
