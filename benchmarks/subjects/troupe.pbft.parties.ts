/** PBFT with one process per replica, over direct links or in a cluster. The measuring process is one of the four. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { startNats } from 'troupe/nats/testing';
import { createRoster, generateKeys, type KeySet, type NamedKeys, start } from 'troupe/pbft';
import type { Bench } from '../harness/outcome.ts';
import { freePorts } from '../peers/etcd/cluster.ts';
import { started } from '../peers/nats/processes.ts';
import { commandBench, PARTIES_LOAD } from '../workloads/pbft.ts';
import { Tally } from './troupe.pbft.machines.ts';

const NAMES = ['a', 'b', 'c', 'd'];
const SERVER = new URL('./troupe.pbft.parties.server.ts', import.meta.url);

export interface PartySetup {
  readonly self: string;
  readonly keys: KeySet;
  readonly ports: readonly number[];
  /** The address of NATS, for a group in a cluster. */
  readonly servers: string | undefined;
}

export async function startParty({ self, keys, ports, servers }: PartySetup) {
  const cluster = servers === undefined ? {} : { cluster: nats({ servers, name: 'bench', process: self }) };
  const system = await createSystem({ ...cluster, logLevel: 'error' });
  const common = { machine: Tally, storage: 'memory', authentication: PARTIES_LOAD.authentication } as const;
  if (servers !== undefined) return { system, handle: await start(system, { ...common, keys, processes: NAMES }) };
  const roster = createRoster(keys.replicas.map((each, at) => ({ ...each, address: `127.0.0.1:${ports[at]}` })));
  const key = keys.privateKeys.find(({ name }) => name === self) as NamedKeys;
  return { system, handle: await start(system, { ...common, roster, key }) };
}

export async function parties(links: 'tls' | 'nats'): Promise<Bench> {
  const broker = links === 'nats' ? await startNats() : undefined;
  const setup = {
    keys: generateKeys({ nodes: NAMES }),
    ports: await freePorts(NAMES.length),
    servers: broker?.urls[0],
  };
  const children = NAMES.slice(0, -1).map((self) => fork(SERVER, [JSON.stringify({ ...setup, self })]));
  const [{ system, handle }] = await Promise.all([startParty({ ...setup, self: 'd' }), ...children.map(started)]);
  await handle.read(null, { timeout: 60_000 });
  return commandBench(PARTIES_LOAD, [(command) => handle.propose(command)], async () => {
    await system[Symbol.asyncDispose]();
    await Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
    await broker?.[Symbol.asyncDispose]();
  });
}
