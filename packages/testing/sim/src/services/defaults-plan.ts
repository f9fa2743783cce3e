/** Chooses the `defaults` of each process in a simulation of services. */
import type { SimulatedProcess } from '../processes/process-simulation.ts';

const RELEASES = ['0.4', '0.3'] as const;

/** The `sometimes` condition for `DefaultsPlan.hasChanged`. */
export const DEFAULTS_CHANGE = 'a process restarts with other defaults';

/** A run keeps the defaults of one release, or its processes differ and switch at every restart. */
export class DefaultsPlan {
  hasChanged = false;
  readonly #first: number;
  readonly #isChanging: boolean;

  constructor(choose: (label: string, n: number) => number) {
    this.#first = choose('defaults', RELEASES.length);
    this.#isChanging = choose('changing defaults', 2) === 1;
  }

  /** Returns the option for a process that is starting. */
  of({ name, incarnation }: Pick<SimulatedProcess, 'name' | 'incarnation'>): '0.3' | '0.4' {
    const changes = this.#isChanging ? name.charCodeAt(0) + incarnation : 0;
    this.hasChanged ||= this.#isChanging && incarnation > 1;
    return RELEASES[(this.#first + changes) % RELEASES.length] as '0.3' | '0.4';
  }
}
