/** The planned events of a run, and the faults of single links. */
import { whenHealthy } from '../health-reports.ts';
import type { World } from './application.ts';
import type { Host } from './run.ts';

export const OPERATOR_CONDITIONS = [
  'a process joins as planned',
  'a version is rolled back',
  'a host loses only its store',
  'a host loses only its broker',
] as const;
const [JOINED, ROLLED_BACK] = OPERATOR_CONDITIONS;

const PAUSE_MAX = 1_000;
const POLL_TICKS = 50;
const OUTAGE_MIN = 3_000;
/** A large cluster is deployed in part, so that it ends with both versions. */
const DEPLOYED_MAX = 3;

/** Starts a process, and gives it calls once it is ready. */
export async function admit(world: World, process: string): Promise<void> {
  await world.start(process);
  if (world.observed.isPlanned) await whenHealthy(world, [process]);
  if (world.observed.hosts.get(process)?.lacks === undefined) world.observed.serving.add(process);
}

/** Stops a process gracefully, after its calls have been answered. */
export async function retire(world: World, process: string): Promise<void> {
  const { serving, callsInFlight, hosts } = world.observed;
  serving.delete(process);
  while (callsInFlight.includes(process)) await world.sleep(POLL_TICKS);
  Object.assign(hosts.get(process)?.incarnation ?? {}, { isRetired: true });
  await world.stop(process);
}

/** Adds the processes that are missing, rolls out version 2, and sometimes rolls it back. */
export async function deploy(world: World, joining: readonly string[]): Promise<void> {
  const { hosts, reached, isPlanned, variation } = world.observed;
  const pause = (): Promise<void> => world.sleep(world.choose('operator pause', PAUSE_MAX));
  for (const process of joining) {
    await pause();
    await admit(world, process);
    if (isPlanned) reached.add(JOINED);
  }
  if (!isPlanned && world.choose('deploys', 3) < 2) return;
  const rollsBack = variation.change === undefined && world.choose('rollback', 2) === 1;
  for (const version of rollsBack ? ([2, 1] as const) : ([2] as const))
    for (const process of hosts.keys().take(DEPLOYED_MAX)) {
      await pause();
      await retire(world, process);
      (hosts.get(process) as Host).version = version;
      await admit(world, process);
    }
  if (rollsBack) reached.add(ROLLED_BACK);
}

/** Stalls and fails requests to the store, and breaks half of a host for longer than a change of owner takes. */
export async function breakLinks(world: World): Promise<void> {
  const { store, hosts, reached, topology } = world.observed;
  store.stallShare = world.pick('store stalls', [0, 0, 0.003, 0.02]);
  store.failureShare = world.pick('store failures', [0, 0.1, 0.1, 0.2]);
  const host = world.pick('half-broken host', [...hosts.keys()]);
  const isCluster = topology === 'a cluster';
  const lost = world.pick('lost link', ['none', 'store', isCluster ? 'broker' : 'answers']);
  await world.sleep(world.choose('link lost after', 2 * PAUSE_MAX));
  if (!world.isHealed) {
    const ticks = OUTAGE_MIN + world.choose('link lost for', OUTAGE_MIN);
    if (lost === 'store') store.cutOff.add(host);
    if (lost === 'answers') store.lateSaves.set(host, ticks);
    if (lost === 'broker') world.partition([host], ticks);
    if (isCluster) reached.add(`a host loses only its ${lost}`);
    await world.sleep(ticks);
    store.cutOff.clear();
  }
  while (!world.isHealed) await world.sleep(POLL_TICKS);
  store.stallShare = store.failureShare = 0;
}

/** Takes the store from a host that has shards, for the rest of the run. */
export async function loseStore(world: World): Promise<void> {
  const { store, serving, hosts } = world.observed;
  const process = await whenHealthy(
    world,
    [...serving].filter((name) => hosts.get(name)?.role === 'host'),
  );
  await world.sleep(OUTAGE_MIN);
  store.cutOff.add(process);
  serving.delete(process);
}
