/** The health and metrics of a cache that this process has started. */
import { addCheck, groupFindings, type Lifetime, membersIn } from '@troupe/service-kit';
import type { CacheHandle } from './handle.ts';
import type { CacheStats } from './messages.ts';
import type { CacheSettings } from './settings.ts';

const METRICS: Readonly<Record<string, keyof CacheStats>> = {
  'troupe.cache.hits': 'hits',
  'troupe.cache.misses': 'misses',
  'troupe.cache.evictions': 'evictions',
  'troupe.cache.entries': 'entries',
  'troupe.cache.size': 'bytes',
};

export function monitorCache(
  lifetime: Lifetime,
  handle: Pick<CacheHandle, 'status'>,
  { isClustered, voters }: CacheSettings,
): void {
  const { host, name } = lifetime;
  // On threads, the members that are still running form the majority.
  const quorum = isClustered ? Math.floor(voters.length / 2) + 1 : undefined;
  addCheck(lifetime, 'cache', async ({ timeout }) => {
    const statuses = await handle.status({ timeout });
    const members = membersIn(statuses).map((each) => ({ ...each, isVoter: voters.some(({ id }) => id === each.id) }));
    const samples = [...statuses].flatMap(([member, stats]) =>
      stats instanceof Error || (isClustered && member !== host.process)
        ? []
        : Object.entries(METRICS).map(([metric, field]) => ({
            metric,
            labels: { kind: 'cache', name, member },
            value: stats[field],
          })),
    );
    return { parts: groupFindings(lifetime, 'cache', { isClustered, members, quorum }).parts, samples };
  });
}
