/**
 * Watches one node's calls to the hosts of other processes. A host that answers none of them for a moment is reported
 * to the failure detector. If its process is gone, the calls end immediately instead of after `peerTimeout`.
 */

import type { BareKernel, Channel } from '@troupe/actors/host';
import type { CoordinatorMessage, HostRef } from './protocol.ts';

/** The time between two checks while calls are in flight, in milliseconds. */
const CHECK_INTERVAL = 100;

interface Watched<Call> {
  readonly calls: Set<Call>;
  /** Whether the host has answered, or got its first call, since the last check. */
  hasProgress: boolean;
}

export class RemoteCalls<Call> {
  private readonly kernel: BareKernel;
  private readonly coordinator: Pick<Channel<CoordinatorMessage>, 'call'>;
  private readonly onGone: (host: HostRef, calls: readonly Call[]) => void;
  private readonly hosts = new Map<HostRef, Watched<Call>>();

  /** @param onGone Receives the calls in flight to a host whose process is gone. They are no longer watched. */
  constructor(
    kernel: BareKernel,
    coordinator: Pick<Channel<CoordinatorMessage>, 'call'>,
    onGone: (host: HostRef, calls: readonly Call[]) => void,
  ) {
    this.kernel = kernel;
    this.coordinator = coordinator;
    this.onGone = onGone;
  }

  add(host: HostRef, call: Call): void {
    const watched = this.hosts.get(host);
    if (watched !== undefined) watched.calls.add(call);
    else this.watch(host, { calls: new Set([call]), hasProgress: true });
  }

  /** Records an answer. @returns false if the call has already been passed to `onGone` */
  delete(host: HostRef, call: Call): boolean {
    const watched = this.hosts.get(host);
    if (watched === undefined) return false;
    watched.hasProgress = true;
    return watched.calls.delete(call);
  }

  private watch(host: HostRef, watched: Watched<Call>): void {
    this.hosts.set(host, watched);
    this.kernel.timers.after(CHECK_INTERVAL, () => void this.check(host, watched));
  }

  private async check(host: HostRef, watched: Watched<Call>): Promise<void> {
    const isStalled = !watched.hasProgress && watched.calls.size > 0;
    watched.hasProgress = false;
    const isGone = isStalled && (await this.coordinator.call(0, { op: 'entity-suspect', host }).catch(() => false));
    if (isGone !== true && watched.calls.size > 0) return this.watch(host, watched);
    this.hosts.delete(host);
    if (isGone === true) this.onGone(host, [...watched.calls]);
  }
}
