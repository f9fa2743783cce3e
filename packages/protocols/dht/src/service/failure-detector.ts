/** Runs a SWIM member beside each member of the store, and gives each member the failures that its own SWIM member sees. */
import { attach, type Membership, start } from '@troupe/membership/service';
import type { NodeId } from '@troupe/protocol';
import type { Cancel } from '@troupe/service-kit';
import { DhtViewRelay, viewTopic } from './actors.ts';
import type { StoreContext } from './controller.ts';
import { reportsUsage, usageTopic } from './usage-reports.ts';

/**
 * Clients avoid a slow member by themselves, so a healthy store needs few probes. With the rare rate, members also probe
 * when a client reports that the store is in use.
 */
const STABLE_MULTIPLIER = { usual: 4, rare: 100 } as const;

type Report = (observer: NodeId, unreachable: readonly NodeId[]) => void;

export class FailureDetector {
  readonly #store: StoreContext;
  readonly #name: string;
  readonly #report: Report;
  readonly #views = new Map<string, Membership>();
  readonly #departures = new Map<string, Promise<void>>();
  #cluster: Membership | undefined;
  #relay: AsyncDisposable | undefined;
  #unsubscribe: Cancel | undefined;
  #unsubscribeUsage: Cancel | undefined;
  #probedAt = -Infinity;

  constructor(store: StoreContext, report: Report) {
    this.#store = store;
    this.#name = `${store.settings.name}.members`;
    this.#report = report;
  }

  /** @param nodes the node of each member */
  async start(nodes: ReadonlyMap<string, string>): Promise<void> {
    const { system, host, settings } = this.#store;
    const { name, probeInterval, hasProbeInterval, core } = settings;
    // The handles fetch a view when it changes. Their usual polling would cost more CPU time than the rest of an idle store.
    this.#unsubscribe = host.subscribe(viewTopic(name), (id) => {
      this.#views.get(id)?.refresh();
      this.#cluster?.refresh();
    });
    const subscriber = await host.spawn(DhtViewRelay, name, { node: host.node });
    this.#relay = subscriber;
    const rate = !hasProbeInterval && reportsUsage(host) ? 'rare' : 'usual';
    if (rate === 'rare')
      this.#unsubscribeUsage = host.subscribe(usageTopic(name), () => this.#probe(host.now(), probeInterval));
    // With any other strategy, a member that notices a partition later would serve in the minority for longer.
    const stableMultiplier = core.partitionStrategy === 'continue' ? STABLE_MULTIPLIER[rate] : 1;
    const options = { name: this.#name, nodes: Object.fromEntries(nodes), probeInterval, stableMultiplier, subscriber };
    this.#cluster = await start(system, options);
    this.#cluster.refresh();
    await Promise.all([...nodes.keys()].map((id) => this.#observe(id)));
  }

  async add(id: string, node: string): Promise<void> {
    await this.#departures.get(id);
    await this.#cluster?.join(id, { node });
    await this.#observe(id);
  }

  /** Does not wait, because the member's node may hang. */
  drop(id: string): void {
    const cluster = this.#cluster;
    void this.#views.get(id)?.close();
    this.#views.delete(id);
    // If both fail, the member stays in the view as failed. The store ignores members that are not in its ring.
    const departure = cluster?.leave(id).catch(() => cluster.remove(id));
    const forget = (): void => void this.#departures.delete(id);
    if (departure !== undefined) this.#departures.set(id, departure.then(forget, forget));
  }

  /** Reports the observer's current view. A member that has restarted needs it again. */
  report(observer: string): void {
    const members = this.#views.get(observer)?.view.members;
    if (members === undefined) return;
    // A mere suspicion is not reported. It is often wrong under load, and would make operations fail needlessly.
    const unreachable = members.filter(({ status }) => status === 'failed');
    this.#report(
      observer as NodeId,
      unreachable.map(({ id }) => id),
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.#views.values(), this.#cluster].map((handle) => handle?.close()));
    this.#unsubscribe?.();
    this.#unsubscribeUsage?.();
    await this.#relay?.[Symbol.asyncDispose]();
  }

  /** Many nodes may report together. */
  #probe(now: number, probeInterval: number): void {
    if (now - this.#probedAt < 2 * probeInterval) return;
    this.#probedAt = now;
    for (const view of this.#views.values()) view.probe();
  }

  async #observe(id: string): Promise<void> {
    const view = await attach(this.#store.system, { name: this.#name, member: id });
    this.#views.set(id, view);
    view.refresh();
    view.watch(() => this.report(id));
    this.report(id);
  }
}
