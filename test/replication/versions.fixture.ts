/** A bank in three versions, as a table and as a machine on every engine, and the programs that have some of them. */

import type { Upgradable } from '@troupe/compose/service';
import { deriveKeys } from '@troupe/pbft/internal';
import { createSystem, type System } from 'troupe';
import { defineReplicated, replicated } from 'troupe/compose';
import { nats } from 'troupe/nats';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import type { ProcessWorld } from 'troupe/sim';
import { expect } from 'vitest';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';

// biome-ignore lint/suspicious/noExplicitAny: each version has its own state.
type Any = any;
type Handlers = Record<string, (state: Any, payload: Any) => unknown>;
export type Code = {
  init: () => Any;
  on: Handlers;
  reads: Handlers;
  migrate?: (old: Any) => Any;
  snapshot?: (state: Any) => Uint8Array;
};

const all = (state: Any) => state;
export const V1: Code = {
  init: () => ({ euros: 0 }),
  on: { deposit: (state, { euros }) => (state.euros += euros), bonus: (state) => ++state.euros },
  reads: { all },
};
export const V2: Code = {
  init: () => ({ cents: 7 }),
  migrate: ({ euros }) => ({ cents: euros * 100 }),
  on: { deposit: (state, { euros }) => (state.cents += euros * 100 - 3), interest: (state) => (state.cents *= 2) },
  reads: { all, cents: (state) => state.cents },
};
export const V3: Code = {
  init: () => ({ total: 9 }),
  migrate: ({ cents }) => ({ total: cents + 1 }),
  on: { deposit: (state, { euros }) => (state.total += euros * 100), interest: (state) => (state.total *= 3) },
  reads: { all },
};

/** The code of a program by version. */
export type Program = Readonly<Record<number, Code>>;
export const ONE: Program = { 1: V1 };
export const BOTH: Program = { 1: V1, 2: V2 };
export const TWO: Program = { 2: V2 };

export const NOT_YET = { code: 'TROUPE_VERSION_NOT_YET', kind: 'unavailable' };
export const missing = (needed: number) => ({
  code: 'TROUPE_VERSION_MISSING',
  message: expect.stringContaining(`needs version ${needed}`),
});

export type Setup = readonly [kind: 'table' | 'machine', engine: 'raft' | 'paxos' | 'pbft' | 'parties' | 'broadcast'];
export const SETUPS: readonly Setup[] = [
  ['table', 'raft'],
  ['machine', 'raft'],
  ['table', 'paxos'],
  ['machine', 'paxos'],
  ['table', 'broadcast'],
  ['machine', 'pbft'],
  ['table', 'pbft'],
];

export const membersOf = ([, engine]: Setup): string[] => [
  ...(engine === 'pbft' || engine === 'parties' ? 'abcd' : 'abc'),
];
export const keys = deriveKeys({ nodes: [...'abcd'] }, 'test');
const roster = pbft.createRoster(keys.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })));

function tableOf(program: Program) {
  let previous: Any;
  for (const [version, { migrate, ...code }] of Object.entries(program))
    previous = replicated({ ...code, version: Number(version), ...(previous && { previous, migrate }) });
  return previous;
}

function machineOf(program: Program) {
  let previous: Any;
  for (const [number, { init, on, reads, migrate, snapshot = raft.plainToBytes }] of Object.entries(program)) {
    const version = Number(number);
    const machine: raft.StateMachine<Any, Any, Any, unknown, unknown> = {
      create: init,
      apply: (state, { handler, payload }) => (handler in on ? on[handler]?.(state, payload) : 'removed'),
      query: (state, { handler }) => reads[handler]?.(state, undefined),
      snapshot,
      restore: raft.plainFromBytes,
    };
    const older = { ...program[version - 1]?.on, ...program[version - 1]?.reads };
    const isNew = ({ handler }: Any) => !(handler in older) && handler in { ...on, ...reads };
    const options = { version, ...(previous && { previous, migrate, isNew }) };
    previous = version === 1 ? machine : raft.versioned(machine, options);
  }
  return previous;
}

const PROTOCOLS = { raft, paxos, pbft, parties: pbft };
const DEFINE = { raft: raft.defineRaft, paxos: paxos.definePaxos, pbft: pbft.definePbft, parties: pbft.definePbft };
const SETTINGS: Record<string, object> = { pbft: { pbft: { checkpointInterval: 16 } } };
let definitions = 0;

/** Every program has its own module, with a definition of the same name. */
export function serviceOf([kind, engine]: Setup, program: Program, settings?: object) {
  const meta = { url: `${import.meta.url}?${definitions++}` };
  const protocol = engine === 'parties' ? 'pbft' : engine;
  settings ??= SETTINGS[protocol];
  if (kind === 'table' || engine === 'broadcast')
    return defineReplicated(meta, 'Bank', tableOf(program), protocol, settings as never) as Any;
  const machine = (DEFINE[engine] as Any)(meta, 'Bank', machineOf(program), settings);
  const open = (method: 'start' | 'attach') => (system: System, options: object) =>
    (PROTOCOLS[engine][method] as Any)(system, { ...options, machine });
  return { start: open('start'), attach: open('attach') };
}

export interface Bank {
  readonly system: System;
  readonly handle: Upgradable & Record<string, Any>;
  /** What `start` has rejected with. */
  readonly failure?: Any;
  call(handler: string, payload?: unknown, options?: object): Promise<Any>;
}

export interface Deployment {
  /** All members run in the process a. */
  readonly isLocal?: boolean;
  /** Replaces options of `start`. */
  readonly options?: object;
  readonly attaches?: boolean;
  /** Replaces the settings of the definition. */
  readonly settings?: object;
}

export function mainOf(setup: Setup, program: Program, { isLocal, options, attaches, settings }: Deployment = {}) {
  const [kind, engine] = setup;
  const service = serviceOf(setup, program, settings);
  const members = membersOf(setup);
  return async ({ name }: { name: string }): Promise<Bank> => {
    const hasCluster = !isLocal && engine !== 'parties';
    const cluster = hasCluster && { cluster: nats({ servers: 'nats://127.0.0.1', name: 'test', process: name }) };
    const system = await createSystem({ ...cluster });
    const party = engine === 'parties' && { roster, key: keys.privateKeys[members.indexOf(name)] };
    const placement = party || (isLocal ? { nodes: replicas(members, 'main') } : { processes: members });
    const own = { ...placement, storage: { directory: '/data', create: true } };
    // A restored PBFT group needs new keys.
    const { directory, restore } = (options as { storage?: Record<string, string> } | undefined)?.storage ?? {};
    const groupKeys = restore === undefined ? keys : deriveKeys({ nodes: [...'abcd'] }, `${directory}`);
    const all = { ...(!attaches && own), ...(engine === 'pbft' && { keys: groupKeys }), ...options };
    let failure: unknown;
    const handle = await service[attaches ? 'attach' : 'start'](system, all).catch((error: unknown) => {
      failure = error;
    });
    const call: Bank['call'] = (handler, payload = { euros: 1 }, limits) => {
      if (kind === 'table') return handle.ask[handler](payload, limits);
      return handle[handler === 'all' || handler === 'cents' ? 'read' : 'propose']({ handler, payload }, limits);
    };
    return { system, handle, failure, call };
  };
}

export type World = ProcessWorld<Record<string, Bank>>;

function toolsOf(world: World, setup: Setup, deployment: Deployment) {
  const members = deployment.isLocal ? ['a'] : membersOf(setup);
  const at = <T>(name: string, work: (bank: Bank) => T | Promise<T>) => world.call(name, work, { timeout: 120_000 });
  const deploy = (name: string, program: Program, more: Deployment = {}) =>
    world.upgrade(name, mainOf(setup, program, { ...deployment, ...more }));
  return {
    world,
    members,
    at,
    deploy,
    call: (handler: string, name = 'a') => at(name, (bank) => bank.call(handler)),
    upgrade: (options?: object, name = 'a') => at(name, ({ handle }) => handle.upgrade(options)),
    versions: (name = 'a') => at(name, ({ handle }) => handle.versions()),
    failureOf: (name = 'a') => at(name, ({ failure }) => failure),
    async health(name = 'a') {
      const { parts } = await at(name, ({ system }) => system.health());
      return parts.map(({ state, reason }) => `${state}: ${reason}`).join('\n');
    },
    async roll(program: Program) {
      for (const name of members) await deploy(name, program);
    },
    async crashInto(program: Program, more: Deployment = {}) {
      for (const name of members) world.kill(name, { powerLoss: true });
      await Promise.all(members.map((name) => deploy(name, program, more)));
    },
  };
}

/** Starts a group with a program, and runs a scenario. @param others further processes, which start idle */
export function simulateBank(
  setup: Setup,
  program: Program,
  scenario: (tools: ReturnType<typeof toolsOf>) => Promise<void>,
  { others = [], ...deployment }: Deployment & { others?: string[] } = {},
) {
  const members = replicas(deployment.isLocal ? ['a'] : membersOf(setup), mainOf(setup, program, deployment));
  const idle = async () => ({ system: await createSystem() }) as Bank;
  const nodeApis = setup[1] === 'parties' ? 'simulate' : 'reject';
  return simulateProcesses({ processes: { ...members, ...replicas(others, idle) }, nodeApis }, async (world) => {
    await allUp(world);
    await scenario(toolsOf(world as World, setup, deployment));
  });
}
