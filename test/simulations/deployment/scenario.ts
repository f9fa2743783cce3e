/** The course of one run of `deployment`. */
import type { ProcessSimulation } from '@troupe/sim';
import { whenAllHealthy } from '../health-reports.ts';
import { withLogCheck } from '../log-watch.ts';
import { type Application, main, type World } from './application.ts';
import { OPERATIONS, operate, settle } from './clients.ts';
import { admit, breakLinks, deploy, loseStore, retire } from './operator.ts';
import { ALWAYS, FINALLY } from './properties.ts';
import { PROCESSES, Run, type Variation } from './run.ts';

const SAFETY_TICKS = 7_000;
const CLIENTS = ['ann', 'bob', 'eve'];
const PAUSE_MAX = 500;

export type DeploymentSimulation = ProcessSimulation<Record<string, Application>, Run>;

export async function scenario(world: World, operations = OPERATIONS): Promise<void> {
  const { hosts, isPlanned, topology, variation, serving } = world.observed;
  const names = [...hosts.keys()];
  const joining = names.length > 1 && (isPlanned || world.choose('late start', 2) === 1) ? names.splice(-1) : [];
  for (const name of joining) world.kill(name);
  if (isPlanned) world.heal();
  await Promise.all(names.map((name) => admit(world, name)));

  let isOver = false;
  const change = async (): Promise<void> => {
    await Promise.all([deploy(world, joining), isPlanned || breakLinks(world)]);
    if (topology === 'two instances on one store') await retire(world, 'b');
    if (variation.losesStore === true) await loseStore(world);
    isOver = true;
  };
  const use = async (client: string): Promise<void> => {
    do {
      await world.sleep(world.choose('pause', PAUSE_MAX));
      await operate(world, client, operations);
    } while (!isOver);
  };
  await Promise.all([change(), ...CLIENTS.map(use)]);
  await settle(world);
  await whenAllHealthy(world, [...serving]);
}

export function deploymentOf(
  name: string,
  variation: Variation,
  conditions: readonly string[] = [],
): DeploymentSimulation {
  return withLogCheck<Record<string, Application>, Run>({
    name,
    nodeApis: 'reject',
    variesThresholds: true,
    observed: (choose) => new Run(variation, choose),
    processes: Object.fromEntries(PROCESSES.map((each) => [each, main])),
    shape: ({ hosts }) => [...hosts.keys()],
    faults: { processes: { gapMax: 2_500, lengthMax: 5_000 }, disk: { failurePerMille: 5 } },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 300_000,
    shownActors: [],
    run: scenario,
    always: ALWAYS,
    finally: FINALLY,
    sometimes: Object.fromEntries(conditions.map((each) => [each, ({ observed }) => observed.reached.has(each)])),
  });
}
