/** PBFT with one process per replica, over direct links or in a cluster. The measuring process is one of the four. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { startNats } from 'troupe/nats/testing';
import {
  type Authentication,
  attach,
  createRoster,
  generateKeys,
  type KeySet,
  type NamedKeys,
  start,
} from 'troupe/pbft';
import type { Bench } from '../harness/outcome.ts';
import { freePorts } from '../peers/etcd/cluster.ts';
import { started } from '../peers/nats/processes.ts';
import { commandBench, PARTIES_LOAD, type PbftLoad } from '../workloads/pbft.ts';
import { Tally } from './troupe.pbft.machines.ts';

const NAMES = ['a', 'b', 'c', 'd'];
const SERVER = new URL('./troupe.pbft.parties.server.ts', import.meta.url);

export interface PartySetup {
  readonly self: string;
  readonly keys: KeySet;
  readonly authentication: Authentication;
  readonly ports: readonly number[];
  /** The address of NATS, for a group in a cluster. */
  readonly servers: string | undefined;
}

function partyOptions({ self, keys, authentication, ports }: PartySetup) {
  const replicas = keys.replicas.map((each, at) => ({ ...each, address: `127.0.0.1:${ports[at]}` }));
  const key = keys.privateKeys.find(({ name }) => name === self) as NamedKeys;
  return { machine: Tally, authentication, roster: createRoster([...replicas, ...keys.clients]), key };
}

export async function startParty(setup: PartySetup) {
  const { self, keys, authentication, servers } = setup;
  const cluster = servers === undefined ? {} : { cluster: nats({ servers, name: 'bench', process: self }) };
  const system = await createSystem({ ...cluster, logLevel: 'error' });
  const common = { machine: Tally, storage: 'memory', authentication } as const;
  if (servers !== undefined) return { system, handle: await start(system, { ...common, keys, processes: NAMES }) };
  return { system, handle: await start(system, { ...common, ...partyOptions(setup) }) };
}

export async function parties(links: 'tls' | 'nats', load: PbftLoad = PARTIES_LOAD): Promise<Bench> {
  const clients = Array.from({ length: load.handles }, (_, at) => `client${at}`);
  const broker = links === 'nats' ? await startNats() : undefined;
  const setup = {
    keys: generateKeys({ nodes: NAMES, clients }),
    authentication: load.authentication,
    ports: await freePorts(NAMES.length),
    servers: broker?.urls[0],
  };
  const children = NAMES.slice(0, -1).map((self) => fork(SERVER, [JSON.stringify({ ...setup, self })]));
  const [{ system, handle }] = await Promise.all([startParty({ ...setup, self: 'd' }), ...children.map(started)]);
  await handle.read(null, { timeout: 60_000 });
  const handles = load.handles === 1 ? [handle] : [];
  for (const self of clients.slice(handles.length))
    handles.push(await attach(system, partyOptions({ ...setup, self })));
  const proposers = handles.map((each) => (command: string) => each.propose(command));
  return commandBench(load, proposers, async () => {
    await system[Symbol.asyncDispose]();
    await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
    await broker?.[Symbol.asyncDispose]();
  });
}
