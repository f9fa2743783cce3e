/** The operator of a DHT with one member in each process. */
import type * as dht from '@troupe/dht/service';
import { nats } from '@troupe/nats';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import type { Run } from '../model/run.ts';
import { type ModelSimulation, modelSimulation } from '../model/simulation.ts';
import { type Events, type Host, Operator, partOf, RAFT_RETRY, VOTERS_MAX } from './operator.ts';

/** One more than the voters of the largest group. */
export const NAMES: readonly string[] = [...'abcdef'];

const OF_CLUSTERS =
  /another process is down|no (usable )?store|not known to be members|was removed from the Raft group/;

export function acrossProcesses(name: string, events: Events<ProcessOperator>): ModelSimulation {
  const simulation = modelSimulation(name, (run) => new ProcessOperator(run, events), Object.keys(events));
  const [main] = Object.values(simulation.processes);
  return { ...simulation, processes: Object.fromEntries(NAMES.map((process) => [process, main])) } as ModelSimulation;
}

export class ProcessOperator extends Operator {
  /** The members that cannot serve a client now. */
  readonly away: Set<string> = new Set();

  get processes(): readonly string[] {
    return this.ids.filter((id) => !this.away.has(id));
  }

  get outsider(): string {
    return NAMES.find((name) => !this.ids.includes(name)) as string;
  }

  async start({ name }: SimulatedProcess<Run>): Promise<Host> {
    const cluster = nats({ servers: 'broker:4222', name: 'model', process: name });
    return { system: await createSystem({ nodes: 'inline', cluster }) } as Host;
  }

  override expectsLog(text: string): boolean {
    return OF_CLUSTERS.test(text) || super.expectsLog(text);
  }

  async reset(founders: number): Promise<void> {
    const { run } = this;
    await Promise.all(NAMES.map((name) => this.close(name)));
    await Promise.all(NAMES.slice(founders).map((name) => run.world.stop(name)));
    for (const name of NAMES) run.world.disk(name).wipe();
    this.away.clear();
    this.found(NAMES.slice(0, founders).map((id) => ({ id, weight: run.pick('weight', [1, 2]) })));
  }

  /** Starts a process that is not a member, and waits until it has its keys. */
  async add(id: string = this.outsider): Promise<string> {
    this.run.note(`${id} joins`);
    const added = this.call(async ({ store }) => {
      await store.addMember(id);
      this.run.expect('the role of an added member', (await store.listMembers()).get(id), 'voter');
    });
    const starting = this.open([id]).then(() => this.call(({ store }) => store.ring.epoch > this.ring.epoch, id));
    const [isListed] = await this.underLoad(Promise.all([starting, added]));
    this.run.expect('the ring lists a process that has started', isListed, true);
    this.members = [...this.members, this.founders.find((founder) => founder.id === id) ?? { id }];
    this.renewed.add(id);
    return id;
  }

  forget(id: string): void {
    this.members = this.members.filter((member) => member.id !== id);
    this.away.delete(id);
  }

  async halt(ids: readonly string[]): Promise<void> {
    this.tolerate(RAFT_RETRY);
    for (const id of ids) this.away.add(id);
    await this.run.halt(ids);
  }

  async resume(ids: readonly string[], overrides: dht.StartOptions = {}): Promise<void> {
    await this.open(ids, overrides);
    for (const id of ids) this.away.delete(id);
  }

  untilReady(id: string): Promise<void> {
    return this.until(
      `${id} is ready`,
      () => this.call(async ({ system }) => (await system.health()).isReady, id),
      true,
    );
  }

  untilSuspected(observer: string, ids: readonly string[], ticks?: number): Promise<void> {
    const suspected = async ({ store }: Host) =>
      ((await store.status({ timeout: 100 })).members.get(observer) as dht.MemberStatus).suspected;
    return this.until(`the members that ${observer} suspects`, () => this.call(suspected, observer), ids, ticks);
  }

  votersAt(id: string): Promise<string[] | undefined> {
    return this.call(async ({ system }) => partOf(await system.health(), 'raft')?.group?.members.toSorted(), id);
  }

  protected get placement(): dht.StartOptions {
    return { processes: this.founders, removeAfter: this.settings.removeAfter };
  }

  protected get intended(): { voters: number; members: number } {
    return { voters: Math.min(VOTERS_MAX, this.founders.length, this.members.length), members: this.founders.length };
  }

  protected volumesOf(process: string): (readonly string[])[] {
    return [[process], this.voters.filter((id) => id === process)];
  }
}
