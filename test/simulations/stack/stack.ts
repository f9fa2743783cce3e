/**
 * Simulates the services as they ship: one to nine processes in a cluster, each with its own threads and disk.
 * Each seed runs one or two services. The properties are the promises of the manual, checked against what the
 * clients saw.
 */
import { whenAllHealthy } from '../health-reports.ts';
import { withLogCheck } from '../log-watch.ts';
import { type Application, main } from './application.ts';
import { Clients, type World } from './clients.ts';
import { loseDisk, REPLACED } from './disk-loss.ts';
import { focusOnEach, type ServiceSimulation } from './focus.ts';
import { loseMemberWhenHealthy, SURVIVED } from './member-loss.ts';
import { MISTAKE_CONDITIONS, MistakenOperator } from './mistakes.ts';
import { propertiesOf } from './properties.ts';
import { DEPLOYED, restartEach } from './rolling-restart.ts';
import { PROCESSES, Run } from './run.ts';
import type { Workload } from './workload.ts';
import { WORKLOADS } from './workloads/index.ts';

const SAFETY_TICKS = 6_000;
const LARGE_SIZE = 5;

/** Returns the simulation for a choice of services. */
export function stackOf(workloads: readonly Workload[]): ServiceSimulation {
  return withLogCheck<Record<string, Application>, Run>({
    name: 'stack',
    nodeApis: 'reject',
    observed: (choose) => new Run(workloads, choose, true),
    variesThresholds: true,
    processes: Object.fromEntries(PROCESSES.map((name) => [name, main])),
    shape: (run) => run.workloads.flatMap(({ processes }) => processes),
    faults: { processes: { gapMax: 1_200, lengthMax: 6_000 }, disk: { failurePerMille: 5, full: true } },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 180_000,
    async run(world) {
      const { length } = world.processes;
      // The cost of a tick grows with the square of the size. A large group is there for its shape, not for its faults.
      if (length > LARGE_SIZE) world.after(Math.floor((SAFETY_TICKS * 2) / length), () => world.heal());
      const operating = (await prepareOperator(world))();
      await Promise.all(world.observed.workloads.map((workload) => use(world, workload, operating)));
      // A group of two always reports that it cannot survive a loss.
      if (world.processes.length !== 2) await whenAllHealthy(world);
      world.observed.isFinished = true;
    },
    ...propertiesOf(workloads, [DEPLOYED, REPLACED, SURVIVED, ...MISTAKE_CONDITIONS]),
  });
}

/** Resolves with what the operator does while the clients run. */
async function prepareOperator(world: World): Promise<() => Promise<void>> {
  const run = world.observed;
  // A smaller group needs all of its members.
  if (world.processes.length < 3) return async () => {};
  run.isPlanned = world.choose('planned', 8) === 7;
  if (run.isPlanned) {
    world.heal();
    await whenAllHealthy(world);
    return () => restartEach(world);
  }
  const mistaken = MistakenOperator.choose(world);
  if (mistaken !== undefined) run.hasAllDisks = false;
  await mistaken?.prepare();
  return () => operate(world, mistaken);
}

/** The health report is read while the group is being repaired, because it is most likely to be wrong then. */
async function operate(world: World, mistaken: MistakenOperator | undefined): Promise<void> {
  const run = world.observed;
  await (mistaken?.makeMistake() ?? loseDisk(world));
  const [workload, second] = run.workloads as [Workload, Workload?];
  const isDamaged = mistaken !== undefined || run.replaced !== undefined;
  const isChecked = second === undefined && (isDamaged || world.choose('member loss', 3) === 2);
  await Promise.all([mistaken?.correctMistake(), isChecked && loseMemberWhenHealthy(world, workload)]);
}

async function use(world: World, workload: Workload, operating: Promise<void>): Promise<void> {
  const clients = new Clients(world, workload);
  const hasBackup = 'backup' in workload.operations && world.choose('backup', 3) === 2;
  const backingUp =
    hasBackup && world.sleep(world.choose('time of the backup', SAFETY_TICKS)).then(() => clients.backUp());
  await Promise.all([backingUp, clients.complete(operating)]);
}

export default stackOf(WORKLOADS);

/** The simulations of one service each. */
export const focused = focusOnEach(WORKLOADS, stackOf);
