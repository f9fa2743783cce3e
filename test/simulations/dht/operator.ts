/**
 * An operator of a DHT, who causes events in a random order. An event states which settings it needs, and gets a new store
 * if the current one lacks them. After each event, the keys, ring, voters, files, health and log must be as predicted.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Health, System } from '@troupe/actors';
import { partitionOf, placementOf } from '@troupe/dht';
import * as dht from '@troupe/dht/service';
import { readText, removeDurably } from '@troupe/service-kit';
import type { SimulatedProcess } from '@troupe/sim';
import { type Conflicts, isStrong, KeyModel, PLAIN_KEYS, STRONG } from '../model/groups/dht-keys.ts';
import { codeOf, type Model, type Run } from '../model/run.ts';
import { messagesDuring, resourcesOf } from './threads.ts';

export interface Host {
  readonly system: System;
  /** The handle from the last successful start. */
  store: dht.DhtStore;
  /** What the system used before that start. Undefined unless the store is open. */
  resources?: Record<string, number> | undefined;
}

export interface Settings {
  readonly isOnDisk: boolean;
  readonly n: number;
  /** An event that asks for a number of founders also needs them to be the current members. */
  readonly founders: number;
  readonly conflicts: Conflicts;
  readonly hasStrongKeys: boolean;
  readonly partitionStrategy: dht.PartitionStrategy;
  readonly rebalance: dht.RebalanceOptions | false;
  readonly removeAfter: number;
}

export type Events<O> = Readonly<Record<string, (operator: O) => Promise<void>>>;

export const QUORUM_TIMEOUT = 500;
export const VOTERS_MAX = 5;
/** The time in which a store recovers from an event. */
export const RECOVERY_TICKS = 15_000;
/** A first start waits up to a minute for missing processes. None is missing here, so it must not use up that time. */
const START_TICKS = 30_000;
const IDLE_TICKS = 4_000;
/** A voter updates its record, and looks for former members. Heartbeats would be several times as many. */
const IDLE_MESSAGES_MAX = 20;
export const RESOLVED = 'resolved';
export const FILES_MISSING: RegExp = /files of a member are missing/;
export const RAFT_RETRY: RegExp = /cannot update the store's Raft group/;
/** A start finishes the addition of a voter that a stop has interrupted. */
export const VOTER_RESUMES: RegExp = /no usable store, and joins|moving the store of a former member/;
const OF_VOTER_CHANGES = /members that Raft was started with|removed joins its group again/;

export const outcomeOf = (call: Promise<unknown>): Promise<string> => call.then(() => RESOLVED, codeOf);
export const kindOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => RESOLVED,
    ({ kind }) => kind,
  );

export abstract class Operator implements Model<Host> {
  readonly steps: number;
  readonly run: Run;
  declare settings: Settings;
  declare keys: KeyModel;
  /** The ring and the voters after the last event. */
  declare ring: dht.Ring;
  voters: readonly string[] = [];
  directory = '';
  founders: readonly dht.MemberOptions[] = [];
  members: readonly dht.MemberOptions[] = [];
  /** The members that the current event adds or refills. No other member may get a new incarnation. */
  readonly renewed: Set<string> = new Set();
  lostPartitions: readonly number[] = [];
  /** Whether the next event needs a new store. */
  isSpent = true;
  lastError = '';
  readonly #events: Events<never>;
  #logged: string[] = [];
  #tolerated: RegExp[] = [];

  constructor(run: Run, events: Events<never>) {
    this.run = run;
    this.#events = events;
    this.steps = Object.keys(events).length;
  }

  abstract readonly processes: readonly string[];
  abstract start(process: SimulatedProcess<Run>): Promise<Host>;
  /** Closes the current store, and chooses the founders of the next. */
  abstract reset(founders: number): Promise<void>;
  protected abstract get placement(): dht.StartOptions;
  /** The number of voters, and the number of members below which the store is degraded. */
  protected abstract get intended(): { readonly voters: number; readonly members: number };
  /** Returns the volumes that a process should have in `members` and in `raft`. */
  protected abstract volumesOf(process: string): (readonly string[])[];

  get ids(): string[] {
    return this.members.map(({ id }) => id).sort();
  }

  async step(): Promise<void> {
    const [name, event] = this.run.deal('event', Object.entries(this.#events));
    this.run.note(name);
    await event(this as never);
    await this.verify();
    const unexpected = this.#logged.filter((text) => !this.#tolerated.some((pattern) => pattern.test(text)));
    this.run.expect(
      `the number of unexpected log entries (${unexpected.slice(0, 3).join('; ')})`,
      unexpected.length,
      0,
    );
    [this.#logged, this.#tolerated] = [[], []];
  }

  /** The Raft group of an idle store quiesces. Returns the number of the failure detector's messages. */
  async idle(process: string): Promise<number> {
    const { world } = this.run;
    await world.sleep(IDLE_TICKS);
    const counts = await this.call(() => messagesDuring(world.sleep(IDLE_TICKS)), process);
    const { 'dht.raft': raft = 0 } = counts;
    this.run.expect(`a Raft group with ${raft} messages is idle`, raft <= IDLE_MESSAGES_MAX * this.voters.length, true);
    return counts['dht.members'] ?? 0;
  }

  async finish(): Promise<void> {
    await Promise.all(this.processes.map((process) => this.idle(process)));
    await Promise.all(this.processes.map((process) => this.close(process)));
  }

  /** Entries are checked at the end of each event. */
  expectsLog(text: string): boolean {
    if (!OF_VOTER_CHANGES.test(text)) this.#logged.push(text);
    return true;
  }

  /** Removes the matching entries from the log, and returns them. */
  takeLog(pattern: RegExp): string[] {
    const found = this.#logged.filter((text) => pattern.test(text));
    this.#logged = this.#logged.filter((text) => !pattern.test(text));
    return found;
  }

  expectLog(pattern: RegExp, count: number | boolean): void {
    this.run.expect(`the number of log entries that match ${pattern}`, this.takeLog(pattern).length, Number(count));
  }

  tolerate(...patterns: RegExp[]): void {
    this.#tolerated.push(...patterns);
  }

  async call<T>(
    request: (host: Host) => T | Promise<T>,
    process: string = this.run.pick('process', this.processes),
  ): Promise<T> {
    const result = await this.run.world.call(process, (host) => request(host as Host), { label: 'call' });
    this.run.world.completed();
    return result;
  }

  /** Expects `probe` to return a value within a time. */
  async until(subject: string, probe: () => unknown, expected: unknown, ticks: number = RECOVERY_TICKS): Promise<void> {
    const { world } = this.run;
    let found = await probe();
    for (
      const began = world.now;
      !isDeepStrictEqual(found, expected) && world.now < began + ticks;
      found = await probe()
    )
      await world.sleep(20 + ((world.now - began) >> 2));
    this.run.expect(`${subject} after ${ticks} ms`, found, expected);
  }

  async require(wanted: Partial<Settings>, isSuitable = true): Promise<void> {
    const { run } = this;
    const hasMembers = wanted.founders === undefined || this.members === this.founders;
    if (!this.isSpent && isSuitable && hasMembers && isDeepStrictEqual({ ...this.settings, ...wanted }, this.settings))
      return;
    const settings: Settings = {
      isOnDisk: run.deal('on disk', [true, true, false]),
      n: run.deal('n', [3, 3, 2]),
      founders: run.deal('founders', [3, 3, 4]),
      conflicts: run.deal('conflicts', ['last-writer', 'last-writer', 'siblings', 'counter']),
      hasStrongKeys: run.deal('strong keys', [true, true, true, false]),
      partitionStrategy: 'continue',
      rebalance: run.deal('rebalance', [{}, false, { concurrency: 1, chunkBytes: 400, bytesPerSecond: 2e6 }]),
      removeAfter: Infinity,
      ...wanted,
    };
    await this.reset(settings.founders);
    this.settings = settings;
    this.keys = new KeyModel(run, settings.conflicts);
    if (!settings.hasStrongKeys) this.keys.all = PLAIN_KEYS;
    await run.resume();
    const began = run.world.now;
    await this.open();
    run.expect(`a first start of ${run.world.now - began} ms is prompt`, run.world.now - began < START_TICKS, true);
    await this.call(({ store, system }) => this.keys.operate(store, system, this.keys.all));
    await this.verify();
  }

  protected found(founders: readonly dht.MemberOptions[]): void {
    this.members = this.founders = founders;
    this.ring = dht.createRing({ store: 'dht' }, founders);
    this.directory = `/data/${this.run.nextId()}`;
    this.lostPartitions = [];
    this.isSpent = false;
  }

  /** Anti-entropy is off, because it would hide missed writes and rings. */
  get options(): dht.StartOptions {
    const { isOnDisk, n, hasStrongKeys, partitionStrategy, rebalance } = this.settings;
    return {
      ...this.keys.startOptions,
      ...{ n, partitionStrategy, rebalance, strongPrefixes: hasStrongKeys ? [STRONG] : [] },
      ...{ quorumTimeout: QUORUM_TIMEOUT, waitTimeout: 2 * QUORUM_TIMEOUT, antiEntropyInterval: 1e7 },
      storage: isOnDisk ? { directory: this.directory } : 'memory',
      ...this.placement,
    };
  }

  /** Starts the store in a process, and the process if it is down. A rejected start must leave nothing running. */
  async tryOpen(process: string, overrides: dht.StartOptions = {}): Promise<string> {
    await this.run.world.start(process);
    return await this.call(async (host) => {
      const resources = resourcesOf(host.system);
      try {
        host.store = await dht.start(host.system, { ...this.options, ...overrides });
        host.resources = resources;
        return RESOLVED;
      } catch (error) {
        this.lastError = (error as Error).message;
        await this.#untilReleased(host.system, resources);
        return codeOf(error);
      }
    }, process);
  }

  async open(processes: readonly string[] = this.processes, overrides: dht.StartOptions = {}): Promise<void> {
    for (const outcome of await Promise.all(processes.map((process) => this.tryOpen(process, overrides))))
      if (outcome !== RESOLVED)
        throw new Error(`A start failed with ${outcome}, ${this.run.history}: ${this.lastError}`);
  }

  /** Cuts the power during a start, when a file has appeared or the start has ended. */
  async interruptStart(process: string, file: string, overrides: dht.StartOptions = {}): Promise<void> {
    const { world } = this.run;
    let isOver = false;
    const starting = this.tryOpen(process, overrides)
      .catch(() => RESOLVED)
      .finally(() => (isOver = true));
    await world.whenUp(process);
    while (!isOver && !(await world.disk(process).exists(`${this.directory}/${file}`))) await world.sleep(2);
    await world.sleep(this.run.choose('interrupted after', 8));
    world.kill(process, { powerLoss: true });
    this.run.expect(`a start that was interrupted at ${file}`, await starting, RESOLVED);
  }

  async close(process: string): Promise<void> {
    if (this.run.world.status(process) !== 'up') return;
    await this.call(async (host) => {
      const { system, store, resources } = host;
      if (resources === undefined) return;
      host.resources = undefined;
      await store.close();
      for (const name of this.ids.flatMap((id) => [`dht/${id}`, `dht.raft/${id}`, `dht.members/${id}`]))
        this.run.expect(`${name} runs after a close`, (await system.whereis(name)) !== undefined, false);
      await this.#untilReleased(system, resources);
    }, process);
  }

  /** The timeouts of abandoned calls may still have to expire. */
  async #untilReleased(system: System, before: Record<string, number>): Promise<void> {
    const leaked = () => Object.entries(resourcesOf(system)).filter(([name, count]) => count > (before[name] ?? 0));
    await this.until('the leaked resources', leaked, []);
  }

  async removeFiles(process: string, ...paths: string[]): Promise<void> {
    const disk = this.run.world.disk(process);
    for (const path of paths)
      if (await disk.exists(`${this.directory}/${path}`)) await removeDurably(disk, `${this.directory}/${path}`);
  }

  operate(): Promise<void> {
    return this.call(({ store, system }) => this.keys.operate(store, system));
  }

  /** Writes, reads and lists keys until a change has finished. */
  async underLoad<T>(change: Promise<T>): Promise<T> {
    let isOver = false;
    void outcomeOf(change).then(() => (isOver = true));
    for (let pause = 0; !isOver; pause += 10) {
      await (this.run.oneIn(2, 'list') ? this.call(({ store }) => this.keys.list(store)) : this.operate());
      await this.run.world.sleep(pause);
    }
    return await change;
  }

  /** Returns the partitions of which these members hold every replica. */
  partitionsOnlyOn(ids: readonly string[]): number[] {
    return placementOf(this.ring).flatMap(({ owners }, at) => (owners.every((id) => ids.includes(id)) ? [at] : []));
  }

  /** Predicts the effects of the loss of these members' data. */
  loseData(ids: readonly string[]): void {
    for (const id of ids) this.renewed.add(id);
    this.lostPartitions = this.partitionsOnlyOn(ids);
    this.keys.forget((key) => !isStrong(key) && this.lostPartitions.includes(partitionOf(this.ring.layout, key)));
    this.isSpent ||= this.lostPartitions.length > 0;
  }

  keysOf(id: string, ring: dht.Ring = this.ring): string[] {
    const placement = placementOf(ring);
    return this.keys.listed.filter((key) => placement[partitionOf(ring.layout, key)]?.owners.includes(id as never));
  }

  /** Waits until the Raft group has a leader. */
  async untilElected(): Promise<void> {
    if (!this.keys.all.some(isStrong)) return;
    for (const process of this.processes)
      await this.until(
        'a strong read',
        () => this.call(({ store }) => outcomeOf(store.get(STRONG)), process),
        RESOLVED,
      );
  }

  async verify(): Promise<void> {
    const { run, ids, intended } = this;
    const state = this.lostPartitions.length > 0 || ids.length < intended.members ? 'degraded' : 'ok';
    const settled = { state, next: null, members: ids.map((id) => `${id} active`), voters: intended.voters, idle: [] };
    for (const process of this.processes)
      await this.until(`the store in ${process}`, () => this.call((host) => this.#summary(host), process), settled);
    await this.untilElected();
    await this.call(async ({ store }) => {
      await this.keys.verify(store);
      run.expect('the members that a repair does not reach', (await store.repair()).unreachable, []);
      this.#compare(await store.status());
      run.expect('the roles', await store.listMembers(), new Map(ids.map((id) => [id, 'voter'])));
    });
    if (!this.settings.isOnDisk) return;
    await Promise.all(this.processes.map((process) => this.verifyFiles(process)));
    const reads = this.processes.flatMap((process) =>
      ids
        .filter((id) => this.volumesOf(process)[0]?.includes(id))
        .map((id) => readText(run.world.disk(process), `${this.directory}/members/${id}/origin`)),
    );
    const origins = await Promise.all(reads);
    run.expect('the origins of the volumes', [...new Set(origins)], [origins[0] ?? 'an origin']);
  }

  async verifyFiles(process: string, ticks: number = RECOVERY_TICKS): Promise<void> {
    const disk = this.run.world.disk(process);
    const volumes = () => Promise.all(['members', 'raft'].map((name) => disk.volumesIn(`${this.directory}/${name}`)));
    await this.until(`the volumes of ${process}`, volumes, this.volumesOf(process), ticks);
    const temporary = (await disk.list(this.directory)).filter((name) =>
      /^(lock|recovery|store.json.new)$|creating|restoring/.test(name),
    );
    const markers = await Promise.all(['joining', 'leaving'].map((name) => disk.list(`${this.directory}/${name}`)));
    this.run.expect('the temporary files', [...temporary, ...markers.flat()], []);
  }

  async #summary({ store, system }: Host): Promise<unknown> {
    const [health, { ring, members }] = await Promise.all([system.health(), store.status()]);
    const { members: voters = [], available = [] } = partOf(health, 'raft')?.group ?? {};
    this.voters = voters.toSorted();
    return {
      state: partOf(health, 'dht')?.state,
      next: ring.next,
      members: [...members].map(([id, status]) => {
        if (status instanceof Error || status.epoch !== ring.epoch) return `${id} behind`;
        return [id, status.role, ...status.suspected.filter((other) => members.has(other))].join(' ');
      }),
      voters: voters.length,
      idle: voters.filter((id) => !members.has(id) || !available.includes(id)),
    };
  }

  #compare({ ring, members, lostPartitions }: dht.StoreStatus): void {
    const { run } = this;
    for (const { id, weight = 1, zone = null } of this.members) {
      const [before, now] = [this.ring, ring].map((each) => each.members.find((member) => member.id === id));
      const { keys, hints } = members.get(id) as dht.MemberStatus;
      const found = { weight: now?.weight, zone: now?.zone, isRenewed: now?.since !== before?.since };
      run.expect(`the member ${id}`, found, { weight, zone, isRenewed: this.renewed.has(id) });
      if (hints === 0) run.expect(`the number of keys of ${id}`, keys, this.keysOf(id, ring).length);
    }
    run.expect('the lost partitions', lostPartitions, this.lostPartitions);
    this.renewed.clear();
    this.ring = ring;
  }
}

export const partOf = ({ parts }: Health, kind: string): Health['parts'][number] | undefined =>
  parts.find((part) => part.type === 'group' && part.kind === kind);
