/** The programs that an operator deploys: some versions of the bank, as a table or as a machine, on one engine. */
import type { System } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { defineReplicated, type Replication, replicated, type Upgradable } from '@troupe/compose/service';
import * as paxos from '@troupe/paxos/service';
import * as pbft from '@troupe/pbft/service';
import * as raft from '@troupe/raft/service';
import type { MemberChanges, RequestOptions } from '@troupe/service-kit';
import * as bank from './bank.ts';
import type { Reference } from './reference.ts';

export interface Program {
  readonly kind: 'table' | 'machine';
  readonly engine: Replication;
  /** The versions for which it has the code. */
  readonly oldest: number;
  readonly latest: number;
}

/** The result of a machine for a command whose handler a switch has removed. A table rejects such a call. */
export const REMOVED = 'removed';

type Reply = bank.Result | typeof REMOVED;
type Machine = raft.StateMachine<bank.State, bank.Call, bank.Call, Reply, Reply>;
type Send = (call: bank.Call, options: RequestOptions) => Promise<Reply>;

/** What the handles of all engines have in common. */
interface Handle extends Upgradable, MemberChanges {
  readonly ask: Readonly<Record<string, Send>>;
  readonly propose: Send;
  readonly read: Send;
}

interface Service {
  start(system: System, options: object): Promise<Handle>;
  attach(system: System, options: object): Promise<Handle>;
}

export interface Bank {
  /** A broadcast cannot change its members. */
  readonly handle: Upgradable & MemberChanges;
  readonly send: Send;
}

/** The settings are small, so that a short run takes snapshots on both sides of a switch. */
const SETTINGS = {
  raft: { raft: { snapshotEntries: 12, retainedEntries: 4 } },
  paxos: { paxos: { snapshotSlots: 12 } },
  pbft: { pbft: { checkpointInterval: 8 } },
  broadcast: {},
};
const ENGINES = {
  raft: { define: raft.defineRaft, start: raft.start, attach: raft.attach },
  paxos: { define: paxos.definePaxos, start: paxos.start, attach: paxos.attach },
  pbft: { define: pbft.definePbft, start: pbft.start, attach: pbft.attach },
};
export const NAME = 'RolloutBank';

interface Observer {
  readonly process: string;
  readonly reference: Reference;
  /** Whether `migrate` to a version must end its thread. */
  isFatal(version: number): boolean;
}

/** The exit code of a `migrate` that stands for one that runs out of memory. */
export const FATAL_MIGRATE = 134;

/** Handlers have no access to the run, so they find it by their process. */
const observers = new WeakMap<object, Observer>();
const launcher = (): object => currentProcess()?.launcher as object;

function run(version: number, state: bank.State, call: bank.Call): Reply {
  const observer = observers.get(launcher());
  if (bank.firstVersionWith(call.handler) > version)
    observer?.reference.fail(`${call.handler} ${call.id} has entered the log before its version`);
  if (!bank.commandsOf(version).includes(call.handler)) return REMOVED;
  const result = bank.apply(version, state, call);
  observer?.reference.onApplied(observer.process, call, result);
  return result;
}

/** Returns the options that make a version follow the one before it. */
function following(version: number, previous: unknown): object {
  if (previous === undefined) return { version };
  const migrate = (old: bank.State): bank.State => {
    if (observers.get(launcher())?.isFatal(version)) process.exit(FATAL_MIGRATE);
    return bank.migrate(version, old);
  };
  return { version, previous, migrate };
}

function tableOf(version: number, previous: unknown): unknown {
  const command = (state: bank.State, call: bank.Call): Reply => run(version, state, call);
  const read = (state: bank.State): Reply => bank.read(version, state);
  return replicated({
    ...following(version, previous),
    init: () => bank.init(version),
    on: Object.fromEntries(bank.commandsOf(version).map((handler) => [handler, command])),
    reads: Object.fromEntries(bank.readsOf(version).map((handler) => [handler, read])),
  });
}

function machineOf(version: number, previous: unknown): unknown {
  const machine: Machine = {
    create: () => bank.init(version),
    apply: (state, call) => run(version, state, call),
    query: (state, { handler }) => (bank.readsOf(version).includes(handler) ? bank.read(version, state) : REMOVED),
    snapshot: raft.plainToBytes,
    restore: (data) => raft.plainFromBytes(data) as bank.State,
  };
  if (version === 1) return machine;
  const isNew = ({ handler }: bank.Call): boolean => bank.firstVersionWith(handler) === version;
  return raft.versioned(machine, {
    ...following(version, previous),
    version,
    ...(previous !== undefined && { isNew }),
  });
}

/** Every program stands for its own module, with a definition of the same name. */
function define(program: Program): Service {
  const { kind, engine, oldest, latest } = program;
  const meta = { url: `${import.meta.url}?${keyOf(program)}` };
  let code: unknown;
  for (let version = oldest; version <= latest; version++)
    code = kind === 'table' ? tableOf(version, code) : machineOf(version, code);
  if (kind === 'table' || engine === 'broadcast')
    return defineReplicated(meta, NAME, code as never, engine, SETTINGS[engine]) as never;
  // The three engines have the same form, so Raft's types serve for all.
  const { define: defineMachine, start, attach } = ENGINES[engine as 'raft'];
  const machine = defineMachine(meta, NAME, code as Machine, SETTINGS[engine as 'raft']);
  return {
    start: (system, options) => start(system, { ...options, machine } as never) as never,
    attach: (system, options) => attach(system, { ...options, machine }) as never,
  };
}

const keyOf = ({ kind, engine, oldest, latest }: Program): string => `${kind}-${engine}-${oldest}-${latest}`;

export const kindsOn = (engine: Replication): Program['kind'][] =>
  engine === 'broadcast' ? ['table'] : ['table', 'machine'];

export const ALL_ENGINES: readonly Replication[] = ['raft', 'paxos', 'pbft', 'broadcast'];

/** All are defined before the first run, so that no run depends on an earlier one. */
const SERVICES = new Map<string, Service>();
for (const engine of ALL_ENGINES)
  for (const kind of kindsOn(engine))
    for (let latest = 1; latest <= bank.LATEST; latest++)
      for (let oldest = 1; oldest <= latest; oldest++) {
        const program = { kind, engine, oldest, latest };
        SERVICES.set(keyOf(program), define(program));
      }

/** Reports every command and `migrate` that the calling process runs. */
export function observe(observer: Observer): void {
  observers.set(launcher(), observer);
}

export async function open(system: System, program: Program, method: keyof Service, options: object): Promise<Bank> {
  const handle = await (SERVICES.get(keyOf(program)) as Service)[method](system, options);
  const send: Send = (call, limits) => {
    if (program.kind === 'table') return (handle.ask[call.handler] as Send)(call, limits);
    return bank.isRead(call.handler) ? handle.read(call, limits) : handle.propose(call, limits);
  };
  return { handle, send };
}
