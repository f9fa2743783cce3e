/**
 * The simulated network, with one link per ordered pair of nodes. A message takes at least one tick. Its delay, loss
 * and duplication are chosen per message, within the run's fault limits and system model.
 */
import { DELAY } from '../choices/priority-chooser.ts';
import type { LinkFaults } from '../faults.ts';
import type { DelaySpread } from '../swarm.ts';
import type { SystemModel } from '../system-model.ts';
import type { WorldEvent } from './event-queue.ts';
import type { World } from './world.ts';

/** The maximum message delay in the fault-free phase, in ticks. */
const FAULT_FREE_DELAY_MAX = 2;

/** The postponed deliveries on a FIFO link, oldest first. Later messages wait behind them. */
export interface Lane {
  readonly late: WorldEvent[];
  /** Set when a postponed delivery will never happen, which blocks the link permanently. */
  isStalled: boolean;
}

export class Links {
  readonly #world: World;
  readonly #model: SystemModel;
  readonly #spread: DelaySpread;
  readonly #size: number;
  readonly #delayLabels: string[] = [];
  readonly #lossLabels: string[] = [];
  readonly #duplicateLabels: string[] = [];
  /** For each link, the number of active partitions and of active omission faults that block it. */
  readonly #cuts: Uint32Array;
  readonly #omissions: Uint32Array;
  /** For each FIFO link, the arrival time of its last message. */
  readonly #lastArrival: Float64Array;
  readonly #lanes: Lane[] = [];
  /** The numbers of messages randomly lost and duplicated. */
  lost = 0;
  duplicated = 0;
  #faults: LinkFaults;

  constructor(world: World, names: readonly string[], model: SystemModel, faults: LinkFaults, spread: DelaySpread) {
    this.#world = world;
    this.#model = model;
    this.#faults = faults;
    this.#spread = spread;
    this.#size = names.length;
    this.#cuts = new Uint32Array(names.length ** 2);
    this.#omissions = new Uint32Array(names.length ** 2);
    this.#lastArrival = new Float64Array(names.length ** 2);
    for (const from of names) {
      for (const to of names) {
        this.#delayLabels.push(`${DELAY}${from}→${to}`);
        this.#lossLabels.push(`lose ${from}→${to}`);
        this.#duplicateLabels.push(`duplicate ${from}→${to}`);
      }
    }
  }

  /** Starts the fault-free phase: messages sent from now on arrive quickly and exactly once. */
  calm(): void {
    this.#faults = {
      ...this.#faults,
      delayMax: Math.min(this.#faults.delayMax, FAULT_FREE_DELAY_MAX - 1) as LinkFaults['delayMax'],
      lossPerMille: 0,
      duplicatePerMille: 0,
    };
  }

  /** Adds or removes a partition on a link. */
  cut(from: number, to: number, by: 1 | -1): void {
    const link = from * this.#size + to;
    this.#cuts[link] = (this.#cuts[link] as number) + by;
  }

  /** Blocks every link between different groups of nodes. Returns the function that unblocks them. */
  separate(groups: readonly (readonly number[])[]): () => void {
    const change = (by: 1 | -1): void => {
      for (const group of groups)
        for (const to of groups.filter((other) => other !== group).flat())
          for (const from of group) this.cut(from, to, by);
    };
    change(1);
    return () => change(-1);
  }

  /**
   * Adds or removes an omission fault. It is a process failure, so it applies even if the model makes links reliable.
   */
  omit(from: number, to: number, by: 1 | -1): void {
    const link = from * this.#size + to;
    this.#omissions[link] = (this.#omissions[link] as number) + by;
  }

  /** Decides whether a message sent now is lost. A message from a node to itself never is. */
  isLost(from: number, to: number): boolean {
    if (from === to) return false;
    const link = from * this.#size + to;
    if (this.#omissions[link] !== 0) return true;
    const isCut = this.#cuts[link] !== 0;
    const { lossPerMille } = this.#faults;
    if ((!isCut && lossPerMille === 0) || this.#isStable) return false;
    if (isCut) return true;
    if (this.#world.choose(this.#lossLabels[link] as string, 1_000) < 1_000 - lossPerMille) return false;
    this.lost++;
    return true;
  }

  isDuplicated(from: number, to: number): boolean {
    const { duplicatePerMille } = this.#faults;
    if (duplicatePerMille === 0 || from === to) return false;
    const label = this.#duplicateLabels[from * this.#size + to] as string;
    if (this.#world.choose(label, 1_000) < 1_000 - duplicatePerMille) return false;
    this.duplicated++;
    return true;
  }

  /** Returns the ordering state of a link, or `undefined` if links are not FIFO. */
  lane(from: number, to: number): Lane | undefined {
    if (!this.#faults.fifo) return undefined;
    return (this.#lanes[from * this.#size + to] ??= { late: [], isStalled: false });
  }

  /** Chooses the arrival time of a message sent now. @param least the least extra delay */
  arrival(from: number, to: number, least = 0): number {
    const link = from * this.#size + to;
    let at = this.#world.now + 1 + Math.max(least, this.#delay(link));
    const model = this.#model;
    if (model.kind === 'partially-synchronous') at = Math.min(at, Math.max(this.#world.now, model.gst) + model.delta);
    if (this.#faults.fifo) {
      at = Math.max(at, this.#lastArrival[link] as number);
      this.#lastArrival[link] = at;
    }
    return at;
  }

  #delay(link: number): number {
    const { delayMax } = this.#faults;
    if (delayMax === 0) return 0;
    const drawn = this.#world.choose(this.#delayLabels[link] as string, delayMax + 1);
    return this.#spread === 'even' ? drawn : Math.floor(drawn ** 3 / delayMax ** 2);
  }

  /** After the global stabilization time, links lose no messages. */
  get #isStable(): boolean {
    return this.#model.kind === 'partially-synchronous' && this.#world.now >= this.#model.gst;
  }
}
