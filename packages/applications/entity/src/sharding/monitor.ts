/** The health and metrics of entities: their store on the main node, and the activations of each node. */

import { plainError } from '@troupe/actors';
import { type BareKernel, type Findings, Monitor, type Series, stuckFindings } from '@troupe/actors/host';
import { addCheck, type Lifetime, seriesOf, watchStoreSize, withinLimits } from '@troupe/service-kit';
import type { Invoker } from '../activation/invoker.ts';
import { nameOf } from '../errors.ts';
import type { ServiceKind } from '../namespaces.ts';
import { describeNeed } from '../routing/catalogue.ts';
import { ALL_SHARDS } from '../routing/placement.ts';
import type { RouteTable } from '../routing/protocol.ts';
import { type EntityStore, SHARDS } from '../store/entity-store.ts';
import type { EntityStoreOption } from '../store/open-store.ts';
import type { Coordinator } from './coordinator.ts';

/** Watches the writes of an open store, by replacing its `save` and `claim`, and adds its checks. */
export function monitorStore(
  lifetime: Lifetime,
  store: EntityStore,
  option: EntityStoreOption,
  kind: ServiceKind,
): void {
  const { host, name } = lifetime;
  const latency = seriesOf(lifetime, kind, 'troupe.commit.duration');
  // After a failed save the shards are claimed again, so this clears without new calls.
  let failure: unknown;
  const watched = <T>(write: Promise<T>, series?: Series): Promise<T> => {
    const begin = host.now();
    const onDone = (): void => {
      failure = undefined;
      series?.observe(host.now() - begin);
    };
    write.then(onDone, (error: unknown) => (failure = error));
    return write;
  };
  const [save, claim] = [store.save.bind(store), store.claim.bind(store)];
  store.save = (changes) => watched(save(changes), latency);
  store.claim = (shards) => watched(claim(shards));

  // A Raft group reports itself, and its lack of a majority must leave the process ready.
  const isRaft = typeof option === 'object' && 'raft' in option;
  const probe = limited(lifetime, () => store.epochs([0]));
  const earliest = limited(lifetime, () => store.due(ALL_SHARDS, Math.floor(host.wall()), 1));
  watchStoreSize(lifetime, kind, typeof option === 'object' && 'claim' in option ? undefined : option);
  addCheck(lifetime, kind, async ({ timeout }) => {
    const error = isRaft
      ? failure
      : await probe(timeout).then(
          () => failure,
          (thrown: unknown) => thrown,
        );
    const state = error === undefined ? 'ok' : isRaft ? 'degraded' : 'not-ready';
    const reason = error === undefined ? 'It is open, and no write is failing.' : plainError(error).message;
    return { parts: [{ type: 'store', kind, name, state, reason }] };
  });
  addCheck(lifetime, kind, async ({ timeout, wantsMetrics }): Promise<Findings> => {
    const due = wantsMetrics ? await earliest(timeout).catch(() => undefined) : undefined;
    if (due === undefined) return {};
    const value = Math.max(0, host.wall() - (due[0]?.dueAt ?? Infinity)) / 1_000;
    return { samples: [{ metric: 'troupe.entity.reminder.overdue', labels: { kind, name }, value }] };
  });
}

/** Reports contention, shards without an owner, and work without a host. Other processes can be the cause, so they only degrade this one. */
export function monitorShards(lifetime: Lifetime, coordinator: Coordinator, kind: ServiceKind): void {
  const labels = { kind, name: lifetime.name };
  addCheck(lifetime, kind, async ({ timeout }): Promise<Findings> => {
    let routes = coordinator.routes();
    // The last statuses of the peers may date from the middle of a move.
    if (countUnowned(routes) > 0) {
      await coordinator.refreshRoutes(timeout / 2);
      routes = coordinator.routes();
    }
    const { waitReason, failure = waitReason } = routes;
    const { problem, claimsOnDemand } = coordinator.contention;
    const value = claimsOnDemand ? 0 : countUnowned(routes);
    const why = failure === undefined ? '' : ` ${plainError(failure).message}`;
    const reason = value === 0 ? 'Every shard has an owner.' : `${value} of ${SHARDS} shards have no owner.${why}`;
    return {
      parts: [
        { type: 'shards', ...labels, state: value === 0 && !problem ? 'ok' : 'degraded', reason: problem ?? reason },
      ],
      samples: [{ metric: 'troupe.entity.shards.unowned', labels, value }],
    };
  });
  addCheck(lifetime, kind, () => {
    const { placement } = coordinator;
    const unmet = new Set(placement.needs.filter((need) => need.isSaved && !placement.canMeet(need)).map(describeNeed));
    const reason = `Saved work waits for a host with ${[...unmet].join(', ')}. Start a host with that code.`;
    return { parts: unmet.size === 0 ? [] : [{ type: 'definitions', ...labels, state: 'degraded', reason }] };
  });
}

const countUnowned = ({ hosts }: RouteTable): number =>
  SHARDS - new Set(hosts.flatMap(({ leases }) => leases.map(([shard]) => shard))).size;

/** Limits the wait for a read. Callers share the read in flight, so that reads of a store that hangs do not pile up. */
function limited<T>({ host }: Lifetime, read: () => Promise<T>): (timeout: number) => Promise<T> {
  let reading: Promise<T> | undefined;
  const shared = (): Promise<T> => (reading ??= read().finally(() => (reading = undefined)));
  return (timeout) =>
    withinLimits(
      host,
      timeout,
      undefined,
      shared,
      () => new Error(`It did not answer within ${Math.round(timeout)} ms.`),
    );
}

/** How long a change of a state that was not saved degrades the health report, in milliseconds. */
const LATE_CHANGE_SHOWN = 60_000;

/** The entities of one node. A collection counts them, so that an activation costs nothing. */
export class NodeMonitor {
  private readonly monitor: Monitor;
  private readonly delays = new Map<string, Series>();
  private readonly timers: BareKernel['timers'];
  private lateChange: { readonly reason: string; readonly at: number } | undefined = undefined;
  private kind: ServiceKind;
  private name = '';
  private definitions: readonly string[] = [];

  constructor(
    kernel: BareKernel,
    kind: ServiceKind,
    activations: ReadonlyMap<string, { readonly type: { readonly name: string } }>,
    invoker: Invoker,
  ) {
    this.kind = kind;
    this.timers = kernel.timers;
    this.monitor = kernel.use(Monitor);
    this.monitor.add({ type: 'handlers', name: kind }, ({ stuckAfter, wantsMetrics }) => {
      const stuck = invoker.stuck(stuckAfter).map(({ type, key, kind, milliseconds }) => ({
        owner: nameOf(type, key),
        handler: kind,
        milliseconds,
      }));
      const { parts: found = [], samples = [] } = stuckFindings(this.kind, stuck);
      const { at = -Infinity, reason = '' } = this.lateChange ?? {};
      const showsChange = stuck.length === 0 && this.timers.now() - at < LATE_CHANGE_SHOWN;
      const parts = showsChange ? found.map((part) => ({ ...part, state: 'degraded' as const, reason })) : found;
      if (!wantsMetrics) return { parts };
      const counts = new Map(this.definitions.map((definition) => [definition, 0]));
      for (const { type } of activations.values()) counts.set(type.name, (counts.get(type.name) ?? 0) + 1);
      const active = [...counts].map(([definition, value]) => ({
        metric: 'troupe.entity.active',
        labels: { kind: this.kind, name: this.name, definition },
        value,
      }));
      return { parts, samples: [...samples, ...active] };
    });
  }

  /** Called each time that the entities start. */
  configure(kind: ServiceKind, name: string, definitions: readonly string[]): void {
    for (const series of this.delays.values()) series.holders--;
    this.delays.clear();
    this.kind = kind;
    this.name = name;
    this.definitions = definitions;
    for (const definition of definitions) {
      const labels = { kind: this.kind, name, definition };
      this.delays.set(definition, this.monitor.series.acquire('troupe.entity.reminder.delay', labels));
    }
  }

  /** Reports a change of a state that was made after its handler had returned. */
  onLateChange({ message }: Error): void {
    this.lateChange = { reason: message, at: this.timers.now() };
  }

  /** Records how long after its due time a reminder fires. */
  onReminder(definition: string, milliseconds: number): void {
    this.delays.get(definition)?.observe(milliseconds);
  }
}
