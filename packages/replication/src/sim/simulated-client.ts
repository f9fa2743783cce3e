/** The clock, the transport and the history check of clients in the simulator. One tick is one millisecond. */
import { checkListAppend, type Transaction } from '@troupe/check';
import type { CoreShape, NodeId } from '@troupe/protocol';
import type { Outcome, Scheduler } from '@troupe/service-kit';
import type { ClientWorld } from '@troupe/sim';

/** Returns a scheduler that runs on the simulation's clock and choices. */
export function schedulerOf<S extends CoreShape>(world: ClientWorld<S>): Scheduler {
  return {
    now: () => world.now,
    after(delay, fire) {
      let isCancelled = false;
      world.after(Math.ceil(delay), () => isCancelled || fire());
      return () => {
        isCancelled = true;
      };
    },
    soon: (run) => world.after(0, run),
    choose: (label, n) => world.choose(label, n),
  };
}

/** Sends a request, and calls `done` once: with the reply, or after `timeout` ticks. */
export function ask<S extends CoreShape>(
  world: ClientWorld<S>,
  to: NodeId,
  request: S['Request'],
  timeout: number,
  done: (outcome: Outcome<S['Reply']>) => void,
): void {
  let isOver = false;
  const finish = (outcome: Outcome<S['Reply']>): void => {
    if (isOver) return;
    isOver = true;
    done(outcome);
  };
  const id = world.request(to, request, (reply) => finish({ kind: 'replied', reply }));
  if (id === undefined) world.after(1, () => finish({ kind: 'unreached', error: { reason: 'the node is down' } }));
  else world.after(timeout, () => finish({ kind: 'unknown', error: { reason: 'the node did not answer' } }));
}

const verdicts = new WeakMap<object, true | string>();

/**
 * Checks a finished list-append history once, so it can be an `always` property. A `finally` property would keep every
 * run going until `livenessTicks`.
 */
export function isStrictlySerializable(history: readonly Transaction[] | undefined): true | string {
  if (history === undefined) return true;
  if (!verdicts.has(history)) {
    const { verdict, anomalies } = checkListAppend(history, { level: 'strict-serializable' });
    verdicts.set(history, verdict === 'ok' || `${verdict}: ${anomalies.map(({ name }) => name).join(', ')}`);
  }
  return verdicts.get(history) as true | string;
}
