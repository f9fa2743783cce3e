/** Lets a simulated node work without taking virtual time, so that a model can predict exact times. */
import type { System } from '@troupe/actors';

interface SimulatedHost {
  readonly turns: { later(run: () => void): void };
  readonly cluster: {
    readonly world: { readonly now: number };
    plan(host: SimulatedHost, at: number, label: string, run: () => void): void;
  };
}

const TURNS_PER_TICK_MAX = 30_000;

/** A turn of the event loop otherwise takes a tick. An endless loop of turns ends the process. */
export function useInstantTurns({ kernel }: System): void {
  const host = kernel.host as unknown as SimulatedHost;
  const { cluster } = host;
  let [tick, count] = [0, 0];
  const fail = (): never => {
    throw new Error(`A node has taken ${TURNS_PER_TICK_MAX} turns without becoming idle.`);
  };
  host.turns.later = (run) => {
    [tick, count] = [cluster.world.now, tick === cluster.world.now ? count + 1 : 0];
    cluster.plan(host, tick, 'slice', count < TURNS_PER_TICK_MAX ? run : fail);
  };
}
