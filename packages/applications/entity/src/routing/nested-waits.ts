/**
 * Finds the calls that are slow because a handler of their entity waits for an absent host. Such a call times out before
 * the handler's own ask does, so its caller would otherwise never learn the cause.
 */

import type { BareKernel } from '@troupe/actors/host';
import type { EntityId } from '../store/entity-store.ts';

/** The time between two checks while calls are in flight, in milliseconds. */
const CHECK_INTERVAL = 200;
/** A call is probed in its second and third check, and then in every fifth. */
const isDue = (checks: number): boolean => checks === 2 || checks % 5 === 3;

export class NestedWaits<Call extends { readonly request: EntityId }> {
  private readonly kernel: BareKernel;
  private readonly probe: (entity: EntityId) => Promise<unknown>;
  private readonly onProbed: (call: Call, isWaiting: boolean) => void;
  /** The calls in flight, and the number of checks that have seen each. */
  private readonly calls = new Map<Call, number>();
  private isScheduled = false;

  /** @param probe Resolves with true if a handler of the entity waits for a host. */
  constructor(kernel: BareKernel, probe: NestedWaits<Call>['probe'], onProbed: NestedWaits<Call>['onProbed']) {
    this.kernel = kernel;
    this.probe = probe;
    this.onProbed = onProbed;
  }

  add(call: Call): void {
    // Only a cluster can lack a host.
    if (this.kernel.nodes.remote === undefined) return;
    this.calls.set(call, 0);
    if (!this.isScheduled) this.schedule();
  }

  /** The handler may have given up on the host, so its wait does not excuse what the caller does next. */
  delete(call: Call): void {
    if (this.calls.delete(call)) this.onProbed(call, false);
  }

  private schedule(): void {
    this.isScheduled = this.calls.size > 0;
    if (this.isScheduled) this.kernel.timers.after(CHECK_INTERVAL, () => this.check());
  }

  private check(): void {
    const due: Call[] = [];
    for (const [call, checks] of this.calls) {
      this.calls.set(call, checks + 1);
      if (isDue(checks + 1)) due.push(call);
    }
    for (const calls of Map.groupBy(due, ({ request }) => `${request.type}/${request.key}`).values())
      this.probe((calls[0] as Call).request).then(
        (isWaiting) => {
          for (const call of calls) if (this.calls.has(call)) this.onProbed(call, isWaiting === true);
        },
        () => {},
      );
    this.schedule();
  }
}
