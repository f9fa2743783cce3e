/** Deliberate bugs in the simulated host, used to show that the checks of the runtime's guarantees can fail. */
import type { Delivery } from './lane.ts';

/** A deliberate bug in the simulated host. For tests only. See `ActorSimulation.defect`. */
export interface HostDefect {
  /** Intercepts each tell or ask between nodes. It may call `deliver` later, more than once, or never. */
  readonly deliver?: (delivery: Delivery, deliver: (delivery: Delivery) => void) => void;
  /** How many ticks late timers fire. */
  readonly lateTimers?: number;
}

/**
 * Returns a defect that holds back one message in `every` until the next one between the same nodes has overtaken it.
 */
export function reordering(every: number): HostDefect {
  const held = new Map<string, Delivery>();
  let count = 0;
  return {
    deliver: (delivery, deliver) => {
      const pair = `${delivery.from}→${delivery.to}`;
      const before = held.get(pair);
      if (before !== undefined) {
        held.delete(pair);
        deliver(delivery);
        deliver(before);
      } else if (++count % every === 0) held.set(pair, delivery);
      else deliver(delivery);
    },
  };
}

/** Returns a defect that delivers one message in `every` twice. */
export function duplicating(every: number): HostDefect {
  let count = 0;
  return {
    deliver: (delivery, deliver) => {
      deliver(delivery);
      if (++count % every === 0) deliver(delivery);
    },
  };
}

/** Returns a defect that drops one message in `every` without counting it as a dead letter. */
export function losing(every: number): HostDefect {
  let count = 0;
  return {
    deliver: (delivery, deliver) => {
      if (++count % every !== 0) deliver(delivery);
    },
  };
}
