/** Connects a service to the registry of its node, which `system.health`, `system.services` and telemetry read. */
import { type HealthCheck, type Labels, Monitor, type Series, type ServiceEntry } from '@troupe/actors/host';
import type { Cancel, ClientHost } from '../client-host.ts';
import type { GroupName } from '../groups/member-actors.ts';
import type { Placement } from '../groups/placement.ts';
import type { Lifetime } from '../lifetime.ts';
import type { RequestOptions } from '../request-options.ts';
import { hasService, restoredIn } from '../restored-service.ts';
import { markInUse } from '../volumes/directories-in-use.ts';
import { groupFindings, membersIn } from './group-health.ts';

const monitorOf = ({ kernel }: ClientHost): Monitor => kernel.use(Monitor);

/** Lists a service until its lifetime closes. It counts as starting until the entry has a `status`. */
export function registerService(lifetime: Lifetime, kind: string): ServiceEntry {
  const { services } = monitorOf(lifetime.host);
  const entry: ServiceEntry = { kind, name: lifetime.name, status: undefined };
  services.add(entry);
  lifetime.onClose(() => services.delete(entry));
  return entry;
}

/**
 * Lists a service that a snapshot has restored and no `start` has taken over, while an attached handle is open.
 *
 * @param addChecks adds the service's own checks. By default, the report shows which members answer.
 */
export function monitorRestored(
  lifetime: Lifetime,
  kind: string,
  handle: { status(options?: RequestOptions): Promise<unknown> },
  addChecks?: () => void,
): void {
  const { host, name } = lifetime;
  const restored = restoredIn(host.owner);
  if (restored === undefined || !hasService(restored, name)) return;
  if (
    monitorOf(host)
      .services.values()
      .some((entry) => entry.kind === kind && entry.name === name)
  )
    return;
  Object.assign(registerService(lifetime, kind), { handle, status: handle.status.bind(handle) });
  if (addChecks !== undefined) return addChecks();
  addCheck(lifetime, kind, async ({ timeout }) => {
    const status = await handle.status({ timeout });
    const isClustered = host.process !== undefined;
    return status instanceof Map ? groupFindings(lifetime, kind, { isClustered, members: membersIn(status) }) : {};
  });
}

/** Runs `check` for each health report and each collection of metrics, until the lifetime closes. */
export function addCheck(lifetime: Lifetime, kind: string, check: HealthCheck): void {
  lifetime.onClose(monitorOf(lifetime.host).add({ type: 'service', kind, name: lifetime.name }, check));
}

/** Returns a counter, gauge or histogram of a service. All handles of the service on one node share it. */
export function seriesOf(lifetime: Lifetime, kind: string, metric: string, labels?: Labels): Series {
  const series = monitorOf(lifetime.host).series.acquire(metric, { kind, name: lifetime.name, ...labels });
  lifetime.onClose(() => series.holders--);
  return series;
}

/** Marks a service's directory as in use, and reports its size as a metric. It ignores any other kind of storage. */
export function watchStoreSize(lifetime: Lifetime, kind: string, storage: unknown): void {
  const { directory } = (storage ?? {}) as { readonly directory?: unknown };
  if (typeof directory !== 'string') return;
  const { disk } = lifetime.host;
  const path = disk.resolve(directory);
  markInUse(lifetime, path);
  const labels = { kind, name: lifetime.name };
  addCheck(lifetime, kind, async ({ wantsMetrics }) => {
    const value = wantsMetrics ? await disk.size?.(path) : undefined;
    return { samples: value === undefined ? [] : [{ metric: 'troupe.store.size', labels, value }] };
  });
}

/**
 * Returns a function to call with each report of a leader. Members repeat each other's reports, and may send them late,
 * so only a higher term counts. The first leader is not a change.
 */
export function countLeaderChanges(lifetime: Lifetime, kind: string): (leader: string | null, term: number) => void {
  const changes = seriesOf(lifetime, kind, 'troupe.group.leader_changes');
  let last: { readonly leader: string; readonly term: number } | undefined;
  return (leader, term) => {
    if (leader === null || (last !== undefined && term <= last.term)) return;
    if (last !== undefined && leader !== last.leader) changes.value++;
    last = { leader, term };
  };
}

/** Reports a new group while its creation waits for other processes. It needs all of them. */
export function watchFounding(
  host: ClientHost,
  { protocol, group, placement }: GroupName & { readonly placement: Placement },
  missing: () => readonly string[],
): Cancel {
  const part = { type: 'group', kind: protocol, name: group } as const;
  return monitorOf(host).add(part, () => {
    if (missing().length === 0) return {};
    const { members } = placement;
    const available = members.filter((id) => !missing().includes(id));
    const reason = `The group is new, and waits for these processes to start it too: ${missing().join(', ')}.`;
    const health = { members, available, quorum: members.length, hasMajority: false, isClustered: true };
    return { parts: [{ ...part, state: 'degraded', reason, group: health }] };
  });
}
