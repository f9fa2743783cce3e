/**
 * PBFT between four parties and a client, on the real links without TLS. Processes crash and pause, connections stall
 * and reset, and in most runs one party is Byzantine and some links are slow. Some runs end by sealing the group.
 */
import type { System } from '@troupe/actors';
import { deriveKeys } from '@troupe/pbft/internal';
import * as pbft from '@troupe/pbft/service';
import { BEHAVIOURS, byzantine } from '@troupe/pbft/testing';
import { isTroupeError } from '@troupe/protocol';
import { defineProcessSimulation, type ProcessMain, type ProcessSimulation, type ProcessWorld } from '@troupe/sim';
import { createSystem } from '@troupe/threads';
import { type RelayLoad, slowRelay } from '../slow-relay.ts';

const REPLICAS = ['a', 'b', 'c', 'd'];
const CLIENT = 'auditor';
const KEYS = deriveKeys({ nodes: REPLICAS, clients: [CLIENT] }, 'simulation');
const ROSTER = pbft.createRoster([
  ...KEYS.replicas.map((each) => ({ ...each, address: `${each.name}:7400` })),
  ...KEYS.clients,
]);
/** The largest spans several chunks of a socket. */
const PADDINGS = [0, 0, 0, 0, 2_000, 70_000];
/** 8, 2 and 1 Mbit/s. @units bytes per millisecond */
const BANDWIDTHS = [1_000, 250, 125];

interface Append {
  readonly id: number;
  readonly padding: string;
}

const list: pbft.StateMachine<number[], Append, null, number, number[]> = {
  create: () => [],
  apply: (ids, { id }) => ids.push(id) - 1,
  query: (ids) => ids,
  snapshot: pbft.plainToBytes,
  restore: (data) => pbft.plainFromBytes(data) as number[],
};

/** A run names its group after the faulty parties and their behaviour, such as `a.forge`. */
export const PartyList: pbft.PbftDefinition<Append, null, number, number[]> = pbft.definePbft(
  import.meta,
  'PartyList',
  list,
  {
    pbft: { checkpointInterval: 4, chunkBytes: 256, retransmitTicks: 250 },
    core: (cryptographyOf) =>
      byzantine(cryptographyOf, ({ self, group }) => {
        const [faulty, behaviour] = group.split(/[.@]/);
        return faulty?.includes(self) ? BEHAVIOURS.filter((each) => each === behaviour) : [];
      }),
  },
);

export interface PartiesObserved {
  /** The names of the faulty parties, which have one letter each. */
  readonly faulty: string;
  readonly behaviour: string;
  /** The names of the parties whose inbound bandwidth is limited. */
  readonly slow: string;
  readonly bandwidth: number;
  readonly load: RelayLoad;
  readonly isOnWorker: boolean;
  readonly authentication: pbft.Authentication;
  /** The id at each position of the list that a result or a read has shown. */
  readonly known: number[];
  readonly events: Set<string>;
  nextId: number;
  violation?: string;
  hasConverged: boolean;
}

interface App {
  readonly system: System;
  readonly handle: pbft.PbftHandle<Append, null, number, number[]>;
}
type World = ProcessWorld<Record<string, App>, PartiesObserved>;

const main: ProcessMain<App, PartiesObserved> = async ({ name, observed, sleep }) => {
  const { faulty, behaviour, isOnWorker, authentication, events } = observed;
  const system = await createSystem({ nodes: isOnWorker ? 1 : 'inline', logLevel: 'fatal' });
  const key = KEYS.privateKeys.find((each) => each.name === name) as pbft.NamedKeys;
  const options = { machine: PartyList, name: `${faulty || '_'}.${behaviour}`, roster: ROSTER, key, authentication };
  const isSlow = observed.slow.includes(name);
  if (isSlow) slowRelay(7400, 7401, observed.bandwidth, observed.load);
  const listen = `0.0.0.0:${isSlow ? 7401 : 7400}`;
  const replica = {
    ...options,
    listen,
    storage: { directory: '/data', create: true },
    node: isOnWorker ? 'n1' : 'main',
  };
  for (; ; await sleep(500)) {
    const opening = name === CLIENT ? pbft.attach(system, options) : pbft.start(system, replica);
    const handle = await opening.catch(unlessFault);
    handle?.watch(({ indication }) => events.add(indication.kind));
    if (handle !== undefined) return { system, handle };
  }
};

/** Rethrows an error that no injected fault explains. */
function unlessFault(error: unknown): undefined {
  const kinds = ['unavailable', 'not-running', 'outcome-unknown', 'timeout', 'closed'];
  if (!isTroupeError(error) || !(kinds.includes(error.kind) || error.code === 'TROUPE_SIM_NOT_DELIVERED')) throw error;
}

function observe(observed: PartiesObserved, position: number, id: number): void {
  const { known } = observed;
  if (!Number.isInteger(position) || position < 0 || Math.max(position, id) >= observed.nextId)
    observed.violation ??= `only ${observed.nextId} commands were sent, but ${id} is at ${position}`;
  else if ((known[position] ??= id) !== id)
    observed.violation ??= `${known[position]} and ${id} are both at ${position}`;
  else if (known.indexOf(id) !== known.lastIndexOf(id)) observed.violation ??= `${id} was applied twice`;
}

/** Appends an id and reads the list. Returns whether both have succeeded. */
async function appendAndRead(world: World, name: string): Promise<boolean> {
  const { observed } = world;
  const command = { id: observed.nextId++, padding: 'x'.repeat(world.pick('padding', PADDINGS)) };
  const position = await world.call(name, ({ handle }) => handle.propose(command)).catch(unlessFault);
  if (position === undefined) return false;
  observe(observed, position, command.id);
  world.completed();
  const { length } = observed.known;
  const ids = await world.call(name, ({ handle }) => handle.read(null)).catch(unlessFault);
  if (ids === undefined) return false;
  if (ids.length < length) observed.violation ??= `a read returned ${ids.length} of ${length} ids`;
  for (const [at, id] of ids.entries()) observe(observed, at, id);
  return true;
}

async function runClient(world: World, name: string): Promise<void> {
  for (; !world.isHealed; await world.sleep(200 + world.choose('pause', 2_000))) await appendAndRead(world, name);
  while (!(await appendAndRead(world, name))) await world.sleep(500);
}

/** The list that a party reads after the seal must have every acknowledged command, and must not grow. */
async function sealWhileWriting(world: World, correct: readonly string[]): Promise<void> {
  const { observed } = world;
  const finalLength = async (name: string): Promise<number> => {
    for (; ; await world.sleep(500)) {
      const ids = await world
        .call(name, ({ handle }) => handle.seal().then(() => handle.read(null)))
        .catch(unlessFault);
      if (ids !== undefined) return ids.length;
    }
  };
  const write = async (): Promise<void> => {
    try {
      for (; ; await world.sleep(20)) await appendAndRead(world, CLIENT);
    } catch (error) {
      if (!isTroupeError(error, 'TROUPE_PBFT_SEALED')) throw error;
    }
  };
  const [, ...lengths] = await Promise.all([write(), ...correct.map(finalLength)]);
  if (lengths.some((length) => length !== lengths[0] || length < observed.known.length))
    observed.violation ??= `${observed.known.length} ids were confirmed, but the sealed lists have ${lengths}`;
}

/** Whether a party is ready, reaches all correct replicas, and finds them at the same position. */
async function seesAgreement({ system, handle }: App, correct: readonly string[]): Promise<boolean> {
  const statuses = [...(await handle.status())].filter(([id]) => correct.includes(id));
  const positions = new Set(statuses.map(([, status]) => (status instanceof Error ? status : status.index)));
  return positions.size === 1 && (await system.health()).isReady;
}

const simulation: ProcessSimulation<Record<string, App>, PartiesObserved> = defineProcessSimulation({
  name: 'pbft-parties',
  nodeApis: 'simulate',
  safetyTicks: 8_000,
  livenessTicks: 120_000,
  observed: (choose): PartiesObserved => ({
    faulty: ['', 'a', 'a', 'b', 'd'][choose('faulty party', 5)] as string,
    behaviour: BEHAVIOURS[choose('behaviour', BEHAVIOURS.length)] as string,
    isOnWorker: choose('worker thread', 3) === 2,
    authentication: choose('authentication', 2) === 0 ? 'signed' : 'mac',
    slow: ['', 'a', 'c', 'd', 'abcd'][choose('slow parties', 5)] as string,
    bandwidth: BANDWIDTHS[choose('bandwidth', BANDWIDTHS.length)] as number,
    load: { bytes: 0, backlogMax: 0 },
    known: [],
    events: new Set(),
    nextId: 0,
    hasConverged: false,
  }),
  processes: Object.fromEntries([...REPLICAS, CLIENT].map((name) => [name, main])),
  async run(world: World) {
    const correct = REPLICAS.filter((name) => !world.observed.faulty.includes(name));
    await Promise.all([...correct, CLIENT].map((name) => runClient(world, name)));
    if (world.choose('seal', 4) === 3) await sealWhileWriting(world, correct);
    for (const name of correct)
      while (!(await world.call(name, (app) => seesAgreement(app, correct)).catch(unlessFault))) await world.sleep(500);
    world.observed.hasConverged = true;
  },
  always: {
    'all clients see one order, with each command at most once': ({ observed }) => observed.violation ?? true,
    'no process fails': ({ exits }) => {
      const failed = exits.find(({ reason }) => reason === 'failed');
      return failed === undefined || `${failed.process}: ${failed.error}`;
    },
  },
  eventually: { 'every correct party commits, and their replicas agree': ({ observed }) => observed.hasConverged },
  sometimes: {
    'the view changes': ({ observed }) => observed.events.has('view-changed'),
    'a replica fetches a checkpoint': ({ observed }) => observed.events.has('state-transferred'),
    'data queues on a slow link': ({ observed }) => observed.load.backlogMax > 4,
    'a party restarts': ({ processes }) => processes.some(({ incarnation }) => incarnation > 1),
  },
});

export default simulation;
