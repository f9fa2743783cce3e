/**
 * The failure detector of a store across processes. A member is unreachable if its process is not in the view of
 * `system.cluster`, or if this process has no contact with it. The second condition covers a minority partition, in which
 * the view cannot change.
 */
import type { Cluster, System } from '@troupe/actors';
import type { NodeId } from '@troupe/protocol';
import { type ClientHost, clientHost, watchMembers } from '@troupe/service-kit';
import { groupName } from './actors.ts';

/** How long a start waits for contact with the other members, in milliseconds. */
const CONTACT_TIMEOUT = 3_000;
const POLL_DELAY = 10;

export class ProcessDetector {
  readonly #host: ClientHost;
  readonly #cluster: Cluster;
  readonly #members: () => readonly NodeId[];
  readonly #report: (unreachable: readonly NodeId[]) => void;
  readonly #subscriptions: (() => void)[];
  #inContact: ReadonlyMap<NodeId, unknown> = new Map();
  #isStarted = false;

  /** @param members returns the members of the current ring */
  constructor(
    system: System,
    store: string,
    members: () => readonly NodeId[],
    report: (unreachable: readonly NodeId[]) => void,
  ) {
    this.#host = clientHost(system);
    this.#cluster = system.cluster as Cluster;
    this.#members = members;
    this.#report = report;
    this.#subscriptions = [
      this.#cluster.watch(() => this.report()),
      watchMembers(this.#host, groupName(store), (found) => {
        this.#inContact = found;
        this.report();
      }),
    ];
  }

  /** Waits briefly for the other members, so that the first operations do not fail while they start. */
  async start(): Promise<void> {
    const deadline = this.#host.now() + CONTACT_TIMEOUT;
    const isAwaited = (id: NodeId): boolean => this.#isInView(id) && !this.#inContact.has(id);
    while (this.#members().some(isAwaited) && this.#host.now() < deadline) await this.#host.sleep(POLL_DELAY);
    this.#isStarted = true;
    this.report();
  }

  async add(): Promise<void> {}

  drop(): void {}

  report(): void {
    if (this.#isStarted) this.#report(this.#members().filter((id) => !this.#isInView(id) || !this.#inContact.has(id)));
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
