/** The clock, the transport and the checks of clients in the simulator. One tick is one millisecond. */
import { checkListAppend, type Transaction } from '@troupe/check';
import type { CoreShape, NodeId } from '@troupe/protocol';
import type { Outcome, Scheduler } from '@troupe/service-kit';
import type { ClientWorld } from '@troupe/sim';
import type { Proposer } from '../client/proposer.ts';

/** Returns a scheduler that runs on the simulation's clock and choices. */
export function schedulerOf<S extends CoreShape>(world: Pick<ClientWorld<S>, 'now' | 'choose' | 'after'>): Scheduler {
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

/** How long writes continue after the faults. Every member must catch up in this time. */
const CATCH_UP_TICKS = 2_500;
const LAG_MAX = 2;

/** In some runs, starts a client that writes one command after another for most of the fault-free phase. */
export function keepWriting<S extends CoreShape>(
  world: ClientWorld<S>,
  faultsEnd: number,
  connect: () => Pick<Proposer<unknown, unknown>, 'submit' | 'close'>,
  commandOf: (count: number) => unknown,
): void {
  world.after(faultsEnd, () => {
    if (world.choose('writes continue', 8) !== 1) return;
    const proposer = connect();
    let count = 0;
    const later = (): void => world.after(1, write);
    const write = (): void => {
      if (world.now >= faultsEnd + CATCH_UP_TICKS) proposer.close(new Error('the writer has finished'), () => {});
      else proposer.submit(commandOf(count++), { timeout: 200 }, later, later);
    };
    write();
  });
}

/**
 * An `eventually` property: all members are level at some time before `keepWriting` stops.
 *
 * @param elapsed the ticks since the faults ended
 * @param positions the last applied position of each running member
 */
export function catchesUp(elapsed: number, positions: readonly number[]): true | string {
  if (elapsed > CATCH_UP_TICKS) return 'a member was behind for as long as writes continued';
  return (
    Math.max(...positions) - Math.min(...positions) <= LAG_MAX || `the members have applied ${positions.join(', ')}`
  );
}
