/** One process without a cluster, whose service the operations close and start with other definitions. */
import type { System } from '@troupe/actors';
import { type DurableApp, type StartOptions, start } from '@troupe/durable';
import type { SimulatedProcess } from '@troupe/sim';
import type { Run } from '../model/run.ts';
import { failureOf, UNAVAILABLE } from './checks.ts';
import { type AnyType, Approval, Mail, RELEASES, type Reports } from './definitions.ts';
import { refOf } from './fleet.ts';
import { WatchedStore } from './store.ts';

export type Operation = (host: LoneHost) => Promise<unknown>;

export const ALL_DEFINITIONS = { entities: Object.values(RELEASES[2]), queues: [Mail], workflows: [Approval] };

export class LoneHost {
  readonly run: Run;
  readonly process: SimulatedProcess<Run>;
  readonly system: System;
  readonly reports: Reports;
  store: WatchedStore;
  declare app: DurableApp;

  constructor(process: SimulatedProcess<Run>, system: System, reports: Reports) {
    this.run = process.observed;
    this.process = process;
    this.system = system;
    this.reports = reports;
    this.store = new WatchedStore(this.run);
  }

  async open(options: Partial<StartOptions> = {}): Promise<void> {
    this.app = await start(this.system, { ...ALL_DEFINITIONS, storage: this.store.linkFrom(this.process), ...options });
  }

  async close(): Promise<void> {
    await this.app.close();
    this.run.expect(
      'what a closed service leaves',
      [[...this.reports.active], this.store.links.get(this.process.name)],
      [[], 0],
    );
  }

  newRef(type: AnyType = 'Red'): ReturnType<typeof refOf> {
    return refOf(this.system, { type, key: `k${this.run.nextId()}` });
  }

  /** Makes a save fail and the next claim hang, so that the entity's shard has no owner until the outage ends. */
  async unassign(ref: ReturnType<typeof refOf>): Promise<void> {
    const { run, store, process } = this;
    store.outages.set(process.name, 'hangs after a save');
    run.expect('a call whose save fails', await ref.ask.note(0).catch(failureOf), `${UNAVAILABLE} outcome-unknown`);
  }
}
