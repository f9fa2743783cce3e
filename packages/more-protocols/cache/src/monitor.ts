/** The health and metrics of a cache that this process has started. */
import { addCheck, catchesUp, groupFindings, type Lifetime, membersIn } from '@troupe/service-kit';
import { askWhenFree, type MemberRef } from './directory.ts';
import type { CacheHandle } from './handle.ts';
import type { CacheStats } from './messages.ts';
import type { CacheSettings } from './settings.ts';

interface LocalMember {
  readonly id: string;
  readonly ref: MemberRef;
}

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
  local: readonly LocalMember[],
): void {
  const { host, name } = lifetime;
  // On threads, the members that are still running form the majority.
  const quorum = isClustered ? Math.floor(voters.length / 2) + 1 : undefined;
  // A later view change, as for another member's restart, leaves this process ready.
  const isCatchingUp = catchesUp();
  addCheck(lifetime, 'cache', async ({ timeout }) => {
    const ask = ({ id, ref }: LocalMember) =>
      askWhenFree(host, 0, () => ref.ask.welcome(false, { timeout })).then(
        (welcome) => [{ id, ...welcome }],
        () => [],
      );
    const [statuses, ...answers] = await Promise.all([handle.status({ timeout }), ...local.map(ask)]);
    const reports = answers.flat();
    const learners = [
      ...new Set(reports.flatMap(({ id, view }) => view?.placements.flatMap((each) => each.learners) ?? id)),
    ];
    const starting = reports.filter(({ id }) => isCatchingUp(id, !learners.includes(id), 0));
    const members = membersIn(statuses).map((each) => ({
      ...each,
      isVoter: voters.some(({ id }) => id === each.id),
      isCatchingUp: starting.some(({ id }) => id === each.id),
    }));
    const problems = reports.flatMap(({ id, memoryProblem }) =>
      memoryProblem ? `Member ${id} ${memoryProblem}.` : [],
    );
    if (learners.length > 0) problems.push(`Waiting for their copies: ${learners.join(', ')}.`);
    const problem = problems.join(' ') || undefined;
    const samples = [...statuses].flatMap(([member, stats]) =>
      stats instanceof Error || (isClustered && member !== host.process)
        ? []
        : Object.entries(METRICS).map(([metric, field]) => ({
            metric,
            labels: { kind: 'cache', name, member },
            value: stats[field],
          })),
    );
    return { parts: groupFindings(lifetime, 'cache', { isClustered, members, quorum, problem }).parts, samples };
  });
}
