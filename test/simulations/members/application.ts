/** The settings of one run, and the start-up code of its processes. The machine is a list, with a second version. */
import type { System } from '@troupe/actors';
import { nats } from '@troupe/nats';
import * as paxos from '@troupe/paxos/service';
import { deriveKeys } from '@troupe/pbft/internal';
import * as pbft from '@troupe/pbft/service';
import { BEHAVIOURS, byzantine } from '@troupe/pbft/testing';
import { isTroupeError } from '@troupe/protocol';
import * as raft from '@troupe/raft/service';
import type { ProcessMain, ProcessWorld } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { PlainList } from './plain-list.ts';

export const ENGINES = ['raft', 'paxos', 'pbft'] as const;
export type Engine = (typeof ENGINES)[number];

export const NEWCOMERS: readonly string[] = ['x', 'y'];
export const FOUNDERS: readonly string[] = ['a', 'b', 'c', 'd'];
/** The process of a group on threads. */
export const HOST = 'host';
/** The switch to version 2 appends it. */
export const MIGRATED = -1;

type List<State = number[]> = raft.StateMachine<State, number, null, number, number[]>;
export type Handle = Pick<
  paxos.PaxosHandle<number, null, number, number[]>,
  'propose' | 'read' | 'addMember' | 'removeMember' | 'replaceMember' | 'listMembers' | 'upgrade' | 'backup' | 'close'
>;
type Start = (system: System, options: object) => Promise<Handle>;

const list: List = {
  create: () => [],
  apply: (ids, id) => ids.push(id) - 1,
  query: (ids) => ids,
  snapshot: raft.plainToBytes,
  restore: (data) => raft.plainFromBytes(data) as number[],
};

/** Every version stands for its own module. The settings are small, so that new members receive snapshots. */
function define<State>(version: number, machine: List<State>): Record<Engine, Start> {
  // This file holds both programs, so its fingerprints describe neither.
  const meta = (engine: Engine) => ({ url: `${import.meta.url}?${engine}-${version}`, hashes: '{}' });
  const onRaft = raft.defineRaft(meta('raft'), 'List', machine, { raft: { snapshotEntries: 12, retainedEntries: 4 } });
  const onPaxos = paxos.definePaxos(meta('paxos'), 'List', machine, { paxos: { snapshotSlots: 12 } });
  const onPbft = pbft.definePbft(meta('pbft'), 'List', machine, {
    pbft: { checkpointInterval: 8 },
    // A run names its group after the faulty replica and its behaviour, such as `a.forge`.
    core: (cryptographyOf) =>
      byzantine(cryptographyOf, ({ self, group }) => BEHAVIOURS.filter((each) => group === `${self}.${each}`)),
  });
  const keys = deriveKeys({ nodes: FOUNDERS }, 'simulation');
  return {
    raft: (system, options) => raft.start(system, { ...options, machine: onRaft } as never) as never,
    paxos: (system, options) => paxos.start(system, { ...options, machine: onPaxos } as never) as never,
    pbft: (system, options) =>
      pbft.start(system, { ...options, machine: onPbft, keys, authentication: 'mac' } as never) as never,
  };
}

const migrate = (ids: number[]): number[] => [...ids, MIGRATED];
const PROGRAMS = [define(1, list), define(2, raft.versioned(list, { version: 2, previous: list, migrate }))];

export class Run {
  readonly engine: Engine;
  readonly isClustered: boolean;
  readonly founders: readonly string[];
  readonly processes: readonly string[];
  readonly group: string;
  /** The members that the operators have written into the options of a group on threads. */
  readonly listed: Set<string>;
  readonly reference: PlainList = new PlainList();
  readonly reached: Set<string> = new Set();
  /** The version of the program with which a process starts. */
  version = 1;
  /** What the operators are waiting for. */
  waitsFor = '';
  isComplete = false;

  constructor(engine: Engine, choose: (label: string, n: number) => number) {
    this.engine = engine;
    this.isClustered = choose('processes', 2) === 1;
    this.founders = engine === 'pbft' ? FOUNDERS : FOUNDERS.slice(0, 3);
    this.processes = this.isClustered ? [...this.founders, ...NEWCOMERS] : [HOST];
    this.listed = new Set(this.founders);
    const isByzantine = engine === 'pbft' && choose('byzantine replica', 2) === 1;
    // A silent replica would keep the others from being replaced, so it is one of those that leave.
    this.group = isByzantine
      ? `${'ab'[choose('its name', 2)]}.${BEHAVIOURS[choose('its behaviour', BEHAVIOURS.length)]}`
      : 'list';
    if (isByzantine) this.reached.add('a replica is Byzantine');
  }

  start(system: System, options: object): Promise<Handle> {
    return (PROGRAMS[this.version - 1] as Record<Engine, Start>)[this.engine](system, options);
  }
}

export interface Application {
  readonly system: System;
  readonly handle: Handle;
}

export type World = ProcessWorld<Record<string, Application>, Run>;

export const onMainThread = (members: Iterable<string>): Record<string, string> =>
  Object.fromEntries([...members].map((member) => [member, 'main']));

export const main: ProcessMain<Application, Run> = async ({ name, observed: run, sleep }) => {
  /** A process that has lost its disk is rejected until it is invited. */
  async function retried<T>(step: () => Promise<T>): Promise<T> {
    for (; ; await sleep(500)) {
      try {
        return await step();
      } catch (error) {
        if (!isFault(error) && !(isTroupeError(error) && error.code.endsWith('_STORE_MISSING'))) throw error;
      }
    }
  }
  const cluster = run.isClustered && { cluster: nats({ servers: 'nats://127.0.0.1', name: 'members', process: name }) };
  const system = await retried(() => createSystem({ nodes: 'inline', ...cluster }));
  const placement = run.isClustered ? { processes: run.founders } : { nodes: onMainThread(run.listed) };
  const storage = { directory: '/data', create: true };
  return { system, handle: await retried(() => run.start(system, { name: run.group, ...placement, storage })) };
};

const FAULT_KINDS = ['unavailable', 'not-running', 'outcome-unknown', 'timeout', 'closed', 'overloaded'];

/** Whether an injected fault explains an error. */
export function isFault(error: unknown): boolean {
  return isTroupeError(error) && (FAULT_KINDS.includes(error.kind) || error.code === 'TROUPE_SIM_NOT_DELIVERED');
}
