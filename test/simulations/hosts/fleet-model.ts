/** Applies random events to a fleet. */
import { hashKey } from '@troupe/hash-ring';
import { pickThresholds } from '@troupe/protocol/internal';
import type { SimulatedProcess } from '@troupe/sim';
import { PROGRAMMING_ERROR } from '../log-watch.ts';
import type { Model, Run } from '../model/run.ts';
import { Change } from './change.ts';
import type { Reports } from './definitions.ts';
import { Fleet, type Instance } from './fleet.ts';
import { type Event, join } from './operator.ts';

export class FleetModel implements Model<Instance> {
  readonly steps: number;
  readonly processes: readonly string[] = [];
  readonly reports: Reports;
  readonly #fleet: Fleet;
  readonly #salt: number;
  readonly #events: readonly (readonly [string, Event])[];

  constructor(run: Run, isCluster: boolean, events: Readonly<Record<string, Event>>, steps: number) {
    this.steps = steps;
    this.#salt = run.choose('thresholds', 2 ** 16);
    this.#fleet = new Fleet(run, isCluster);
    this.reports = this.#fleet.reports;
    this.#events = Object.entries(events);
  }

  expectsLog(text: string): boolean {
    this.#fleet.logs.push(text);
    return !PROGRAMMING_ERROR.test(text);
  }

  start(process: SimulatedProcess<Run>): Promise<Instance> {
    return this.#fleet.start(process);
  }

  async step(): Promise<void> {
    const fleet = this.#fleet;
    const { run } = fleet;
    this.#drawThresholds();
    if (fleet.members.size === 0) {
      const first = fleet.add();
      await new Change(fleet, { joining: [first] }).apply([], () => run.world.start(first.name));
      if (fleet.isCluster && run.oneIn(4, 'early client')) await join(fleet, { role: 'client' });
    }
    const [label, event] = run.deal('event', this.#events);
    run.note(label);
    await event(fleet);
  }

  /** Each batch of a move costs a round of statuses, so most events use large batches. Other thresholds stay the same. */
  #drawThresholds(): void {
    const moves = this.#fleet.run.deal('shards in one move', [64, 64, 64, 64, 32, 8]);
    pickThresholds((name, tiny) =>
      name === 'entity.coordinator.movesMax' ? moves : tiny[hashKey(`${this.#salt} ${name}`) % (3 * tiny.length)],
    );
  }

  async finish(): Promise<void> {
    const { run, all } = this.#fleet;
    await Promise.all(all.map(({ name }) => run.world.stop(name)));
    run.expect('the entities that a stop has not passivated', [...this.reports.active], []);
  }
}
