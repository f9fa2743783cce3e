import type { ClockFaults } from '../faults.ts';
import type { World } from './world.ts';

/**
 * A node's local clock: C(t) = αt + β, in integer ticks. It never reads less than 0. A backward jump stops at 0, and
 * the clock keeps running from there.
 */
export class NodeClock {
  /** The rate α is 1 + driftPerMillion / 1,000,000. */
  readonly driftPerMillion: number;
  #offset: number;

  constructor(driftPerMillion: number, offset: number) {
    this.driftPerMillion = driftPerMillion;
    this.#offset = Math.max(0, offset);
  }

  /** Returns the local time at virtual time `t`. */
  read(t: number): number {
    return this.#rated(t) + this.#offset;
  }

  /** Converts a local duration to virtual time. Jumps are ignored, because timers measure durations. */
  duration(ticks: number): number {
    return this.driftPerMillion === 0 ? ticks : Math.ceil(ticks / (1 + this.driftPerMillion / 1e6));
  }

  /** Adds `ticks`, which may be negative, to β at virtual time `t`. */
  jump(ticks: number, t: number): void {
    this.#offset = Math.max(this.#offset + ticks, -this.#rated(t));
  }

  #rated(t: number): number {
    return this.driftPerMillion === 0 ? t : t + Math.floor((t * this.driftPerMillion) / 1e6);
  }
}

/** Chooses a machine's clock. The offsets are centered on `offsetMax`, because a clock cannot read less than 0. */
export function drawClock(world: World, name: string, { driftPerMillion, offsetMax }: ClockFaults): NodeClock {
  const drift = drawDeviation(world, `drift ${name}`, driftPerMillion);
  return new NodeClock(drift, offsetMax + drawDeviation(world, `offset ${name}`, offsetMax));
}

/** Chooses an integer from `-most` to `most`. */
export function drawDeviation(world: World, label: string, most: number): number {
  return most === 0 ? 0 : outwards(world.choose(label, 2 * most + 1));
}

/** Maps 0, 1, 2, 3, 4, … to 0, 1, -1, 2, -2, …, so that the default choice means no deviation. */
export function outwards(n: number): number {
  return n % 2 === 1 ? (n + 1) / 2 : n === 0 ? 0 : -n / 2;
}
