/**
 * The failure detector of a store across processes. A member is unreachable if its process is not in the view of
 * `system.cluster`, or if this process has no contact with it. The second condition covers a minority partition, in which
 * the view cannot change.
 */
import type { Cluster } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { watchMembers } from '@troupe/service-kit';
import { activeIds } from '../core/ring/ring.ts';
import { groupName } from './actors.ts';
import type { StoreContext } from './controller.ts';

/** How long a start waits for contact with the other members, in milliseconds. */
const CONTACT_TIMEOUT = 3_000;
const POLL_DELAY = 10;

export class ProcessDetector {
  readonly #store: StoreContext;
  readonly #cluster: Cluster;
  readonly #report: (unreachable: readonly NodeId[]) => void;
  readonly #subscriptions: (() => void)[];
  #inContact: ReadonlyMap<NodeId, unknown> = new Map();
  #isStarted = false;

  constructor(store: StoreContext, report: (unreachable: readonly NodeId[]) => void) {
    this.#store = store;
    this.#cluster = store.system.cluster as Cluster;
    this.#report = report;
    this.#subscriptions = [
      this.#cluster.watch(() => this.report()),
      watchMembers(store.host, groupName(store.settings.name), (found) => {
        this.#inContact = found;
        this.report();
      }),
    ];
  }

  /** Waits briefly for the other members, so that the first operations do not fail while they start. */
  async start(): Promise<void> {
    const { host } = this.#store;
    const deadline = host.now() + CONTACT_TIMEOUT;
    const isAwaited = (id: NodeId): boolean => this.#isInView(id) && !this.#inContact.has(id);
    while (activeIds(this.#store.ring).some(isAwaited) && host.now() < deadline) await host.sleep(POLL_DELAY);
    this.#isStarted = true;
    this.report();
  }

  async add(): Promise<void> {}

  drop(): void {}

  report(): void {
    if (this.#isStarted)
      this.#report(activeIds(this.#store.ring).filter((id) => !this.#isInView(id) || !this.#inContact.has(id)));
  }

  async close(): Promise<void> {
    for (const cancel of this.#subscriptions) cancel();
  }

  /** Without JetStream there is no view, and contact alone decides. */
  #isInView(id: NodeId): boolean {
    const { number, members } = this.#cluster.view;
    return number === 0 || members.some(({ process }) => process === id);
  }
}
