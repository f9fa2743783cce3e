/** The processes of a run: how each one is configured, and what the model knows about it. */
import type { System } from '@troupe/actors';
import * as durable from '@troupe/durable';
import * as entity from '@troupe/entity';
import { nats } from '@troupe/nats';
import type { SimulatedProcess } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import type { Workflows } from '@troupe/workflow';
import type { Run } from '../model/run.ts';
import { PROCESSES } from '../model/simulation.ts';
import { type AnyType, Job, NAMES, RELEASES, Reports, TYPES, type Type } from './definitions.ts';
import { type Assignment, type Candidate, Layout, shardOf } from './layout.ts';
import { WatchedStore } from './store.ts';

export const HANDOFF_TIMEOUT = 150;
export const PEER_TIMEOUT = 2_000;
export const EVICT_AFTER = 3_000;

/** The restart policy of each worker. */
export const WORKERS = {
  steady: { restarts: 100, restartPeriod: 1_000 },
  frail: { restarts: 2, restartPeriod: 2_500 },
  mortal: { restarts: 0, restartPeriod: 1_000 },
};
export type Worker = keyof typeof WORKERS;

export interface Member extends Candidate {
  readonly role: 'host' | 'client';
  readonly activeMax: number;
  /** The workers with which it starts, and those that run now. */
  readonly configured: readonly Worker[];
  readonly workers: Set<Worker>;
  /** The types for which it has met work that needs release 2. */
  readonly needs: Set<AnyType>;
  startedAt: number;
  /** An `absent` process is out of contact or has closed its service. A `broken` one lacks its store or its workers. */
  state: 'up' | 'broken' | 'absent';
}

export interface Service {
  readonly entities: entity.Entities;
  readonly workflows?: Workflows;
  close(): Promise<void>;
}

export interface Instance {
  readonly system: System;
  service: Service;
  open(store?: WatchedStore): Promise<Service>;
}

export interface Target {
  readonly type: AnyType;
  readonly key: string;
}

export const refOf = (system: System, { type, key }: Target) => system.entity(RELEASES[2][type], key);

export class Fleet {
  readonly run: Run;
  readonly isCluster: boolean;
  readonly hasWorkflows: boolean;
  readonly store: WatchedStore;
  readonly reports = new Reports();
  readonly members = new Map<string, Member>();
  /** By shard. It is empty while no host runs. */
  assignments: Assignment[] = [];
  /** The warnings and errors since the last change began. */
  readonly logs: string[] = [];
  /** Until then, a host that stops waits for the steps whose leases it has renewed. */
  expectsStepsUntil = 0;
  readonly #versions: readonly string[];
  readonly #lists: readonly (readonly Type[])[];

  constructor(run: Run, isCluster: boolean) {
    this.run = run;
    this.isCluster = isCluster;
    this.store = new WatchedStore(run);
    this.hasWorkflows = isCluster && !run.oneIn(3, 'only entities');
    this.#versions = run.pick('versions', [['1.9'], ['1.9', '1.10', '1.10'], ['f3a9c1e', '0b77d21', '0b77d21']]);
    const partial = TYPES.map((type) => TYPES.filter((other) => other !== type));
    this.#lists = isCluster && run.oneIn(2, 'lists differ') ? [...partial, ['Red']] : [TYPES];
  }

  get all(): Member[] {
    return [...this.members.values()];
  }

  get present(): Member[] {
    return this.all.filter(({ state }) => state !== 'absent');
  }

  get hosts(): Member[] {
    return this.all.filter(({ role, state }) => role === 'host' && state === 'up');
  }

  get hasLoans(): boolean {
    return this.assignments.some(({ loans }) => loans.size > 0);
  }

  get layout(): Layout {
    const needs = this.present.flatMap((member) => [...member.needs]);
    return new Layout(this.hosts, needs);
  }

  countLogs(pattern: RegExp): number {
    return this.logs.filter((text) => pattern.test(text)).length;
  }

  /** Configures a process that is down. */
  add(settings: Partial<Member> = {}): Member {
    const { run } = this;
    const unused = PROCESSES.filter((name) => !this.members.has(name));
    const configured = settings.configured ?? (this.isCluster ? [] : this.drawWorkers());
    const member: Member = {
      name: run.pick('name', unused),
      role: 'host',
      release: 1,
      version: run.deal('version', this.#versions),
      types: [...run.deal('types', this.#lists), 'Versioned'],
      activeMax: run.deal('active entities', [1_000, 1_000, 2]),
      configured,
      workers: new Set(configured),
      needs: new Set(),
      startedAt: run.nextId(),
      state: 'up',
      ...settings,
    };
    this.members.set(member.name, member);
    return member;
  }

  drawWorkers(): readonly Worker[] {
    return this.run.deal('workers', [['frail'], ['mortal'], ['steady', 'frail'], ['steady', 'frail', 'mortal']]);
  }

  async start(process: SimulatedProcess<Run>): Promise<Instance> {
    const { name, role, version, release, types, configured, activeMax } = this.members.get(process.name) as Member;
    const cluster = { name: 'shop', process: name, role, version, peerTimeout: PEER_TIMEOUT, evictAfter: EVICT_AFTER };
    const system = await createSystem({
      nodes: configured.length === 0 ? 'inline' : configured.map((worker) => ({ name: worker, ...WORKERS[worker] })),
      ...(this.isCluster && { cluster: nats({ ...cluster, servers: 'broker:4222' }) }),
    });
    const open = async (store = this.store): Promise<Service> => {
      const listed = types.map((type) => RELEASES[release][type]);
      const options = {
        entities: [...listed, ...NAMES.filter((each) => this.isCluster && !types.includes(each.name as Type))],
        storage: store.linkFrom(process),
        activeMax,
        handoffTimeout: HANDOFF_TIMEOUT,
      };
      if (this.hasWorkflows) return await durable.start(system, { ...options, workflows: [Job] });
      const entities = await entity.start(system, options);
      return { entities, close: () => entities.close() };
    };
    this.store.links.delete(name);
    return { system, open, service: await open() };
  }

  call<T>({ name }: Member, request: (instance: Instance) => T | Promise<T>): Promise<T> {
    return this.run.world.call(name, (instance) => request(instance as Instance), { label: 'request' });
  }

  /** Returns the process that runs an entity. */
  serverOf({ type, key }: Target): string | undefined {
    const assignment = this.assignments[shardOf(type, key)];
    return assignment?.loans.get(type) ?? assignment?.owner;
  }

  /** Returns an unused key, in one of the shards if there are any. */
  newKey(type: string, shards: readonly number[] = []): string {
    for (;;) {
      const key = `k${this.run.nextId()}`;
      if (shards.length === 0 || shards.includes(shardOf(type, key))) return key;
    }
  }
}
