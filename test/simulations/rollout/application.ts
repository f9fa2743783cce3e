/** The settings of one run, and the start-up code of its processes. */
import type { System } from '@troupe/actors';
import type { Replication } from '@troupe/compose/service';
import { nats } from '@troupe/nats';
import { deriveKeys } from '@troupe/pbft/internal';
import { createRoster, type KeySet } from '@troupe/pbft/service';
import { isTroupeError } from '@troupe/protocol';
import type { ProcessMain, ProcessWorld } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { type Bank, kindsOn, observe, open, type Program } from './programs.ts';
import { Reference } from './reference.ts';

export const REPLICAS: readonly string[] = ['a', 'b', 'c', 'd'];
/** This process attaches with the first program, and is never deployed again. */
export const OLD_CLIENT = 'client';
export const GROUP = 'bank';
export const KEYS: KeySet = deriveKeys({ nodes: REPLICAS }, 'simulation');
const ROSTER = createRoster(KEYS.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));

export class Run {
  readonly engine: Replication;
  readonly members: readonly string[];
  readonly processes: readonly string[];
  /** Whether the replicas of PBFT are independent parties, each of which consents to a switch by itself. */
  readonly hasRoster: boolean;
  readonly first: Program;
  /** The program with which each process starts next. */
  readonly programs: Map<string, Program>;
  readonly reference: Reference;
  /** The oldest version that a store may need, as far as `versions` has shown. */
  oldestNeeded: number;
  /** The member that is being removed or replaced. `versions` no longer covers its store. */
  change:
    | { readonly member: string; readonly method: 'removeMember' | 'replaceMember'; readonly oldestNeeded: number }
    | undefined;
  /** The member at which `migrate` to a version ends its thread, during one call of `upgrade`. */
  fatal: { readonly member: string; readonly version: number; exits: number } | undefined;
  readonly reached: Set<string> = new Set();
  isComplete = false;

  constructor(engine: Replication, choose: (label: string, n: number) => number) {
    const kinds = kindsOn(engine);
    const kind = kinds[choose('table or machine', kinds.length)] as Program['kind'];
    this.engine = engine;
    this.members = engine === 'pbft' ? REPLICAS : REPLICAS.slice(0, 3);
    this.hasRoster = engine === 'pbft' && choose('roster', 3) === 2;
    const hasOldClient = !this.hasRoster && choose('old client', 4) === 3;
    this.processes = hasOldClient ? [...this.members, OLD_CLIENT] : this.members;
    this.first = { kind, engine, oldest: 1, latest: choose('new group with versions', 6) === 5 ? 2 : 1 };
    this.programs = new Map(this.processes.map((name) => [name, this.first]));
    this.reference = new Reference(this.first.latest, this.hasRoster ? 3 : 1);
    this.oldestNeeded = 1;
  }

  oldestNeededBy(process: string): number {
    return this.change?.member === process ? this.change.oldestNeeded : this.oldestNeeded;
  }

  isFatal(process: string, version: number): boolean {
    const { fatal } = this;
    if (fatal?.member !== process || fatal.version !== version) return false;
    // One rehearsal may be left from an earlier call.
    if (++fatal.exits > 2) this.reference.fail(`upgrade repeats the rehearsal that ends ${process}`);
    return true;
  }

  /** @throws any error that is not a `TROUPE_VERSION_MISSING` */
  onVersionMissing(process: string, { oldest, latest }: Program, error: unknown): void {
    if (!isTroupeError(error, 'TROUPE_VERSION_MISSING')) throw error;
    if (latest < this.reference.possible) this.reached.add('a start with too old a program is rejected');
    else if (oldest > this.oldestNeededBy(process)) this.reached.add('a start without a needed previous is rejected');
    else this.reference.fail(`${process} has all versions that it can need, but its start failed: ${error.message}`);
  }
}

export interface Application {
  readonly system: System;
  readonly program: Program;
  /** It is missing if the program lacks a version. */
  readonly bank: Bank | undefined;
}

export type World = ProcessWorld<Record<string, Application>, Run>;

export const main: ProcessMain<Application, Run> = async ({ name, observed: run, sleep }) => {
  const program = run.programs.get(name) as Program;
  observe({ process: name, reference: run.reference, isFatal: (version) => run.isFatal(name, version) });
  const system = await despiteFaults(sleep, () => createSystem(systemOptionsOf(run, name)));
  try {
    const method = name === OLD_CLIENT ? 'attach' : 'start';
    const bank = await despiteFaults(sleep, () => open(system, program, method, optionsOf(run, name)));
    return { system, program, bank };
  } catch (error) {
    run.onVersionMissing(name, program, error);
    return { system, program, bank: undefined };
  }
};

/** Repeats a step of the start while the broker or other processes are unreachable. */
async function despiteFaults<T>(sleep: (ticks: number) => Promise<void>, step: () => Promise<T>): Promise<T> {
  for (; ; await sleep(200)) {
    try {
      return await step();
    } catch (error) {
      if (!isFault(error)) throw error;
    }
  }
}

function systemOptionsOf({ hasRoster }: Run, name: string): Parameters<typeof createSystem>[0] {
  const cluster = !hasRoster && { cluster: nats({ servers: 'nats://127.0.0.1', name: 'rollout', process: name }) };
  return { nodes: 'inline', ...cluster };
}

function optionsOf({ engine, members, hasRoster }: Run, name: string): object {
  const group = { name: GROUP, ...(engine === 'pbft' && { authentication: 'mac' }) };
  const storage = { directory: '/data', create: true };
  if (hasRoster) return { ...group, storage, roster: ROSTER, key: KEYS.privateKeys[members.indexOf(name)] };
  const keys = engine === 'pbft' && { keys: KEYS };
  return { ...group, ...keys, ...(name !== OLD_CLIENT && { storage, processes: members }) };
}

const FAULT_KINDS = ['unavailable', 'not-running', 'outcome-unknown', 'timeout', 'closed', 'overloaded'];

export function unlessFault(error: unknown): undefined {
  if (!isFault(error)) throw error;
}

/** Whether an injected fault explains an error. */
export function isFault(error: unknown): boolean {
  return isTroupeError(error) && (FAULT_KINDS.includes(error.kind) || error.code === 'TROUPE_SIM_NOT_DELIVERED');
}
