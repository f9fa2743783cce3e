/** Makes the calls of the option `operator`, such as a change of members, at random times during the faults. */
import type { AnyShape, NodeId } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';

/** By handler: returns a payload, from a unique positive integer, the members' ids and the run's randomness. */
export type OperatorCalls = Readonly<
  Record<string, (n: number, world: Pick<ClientWorld<AnyShape>, 'nodes' | 'choose'>) => unknown>
>;

/** A run picks the longest time between two calls from these. */
const PAUSES_MAX = [1_000, 300, 100] as const;

/** The operator does not wait for replies, because a member that is cut off would hold it up. */
export function startOperator(world: ClientWorld<AnyShape>, members: readonly NodeId[], calls: OperatorCalls): void {
  const handlers = Object.entries(calls);
  if (handlers.length === 0) return;
  const pick = <T>(label: string, values: readonly T[]): T => values[world.choose(label, values.length)] as T;
  const pauseMax = Math.min(pick('pace of the operator', PAUSES_MAX), Math.max(1, world.safetyTicks));
  let n = 0;
  const schedule = (): void => world.after(pauseMax - world.choose('pause of the operator', pauseMax), call);
  const call = (): void => {
    if (world.now >= world.safetyTicks) return;
    schedule();
    const [handler, payloadOf] = pick('handler', handlers);
    world.request(pick('member', members), { handler, payload: payloadOf(++n, world) });
  };
  schedule();
}
