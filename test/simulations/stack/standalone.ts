/**
 * Simulates the durable services in one process without a cluster, with the clients and properties of `stack`. Members
 * run on threads, or a service has one local store. In some runs, an operator changes the members or restores a backup.
 */
import { NO_BROKER_FAULTS } from '@troupe/sim';
import { whenAllHealthy } from '../health-reports.ts';
import { withLogCheck } from '../log-watch.ts';
import { type Application, main } from './application.ts';
import { Clients, type World } from './clients.ts';
import { focusOnEach, type ServiceSimulation } from './focus.ts';
import { findTornBackup } from './online-backup.ts';
import { propertiesOf } from './properties.ts';
import { Run } from './run.ts';
import type { Workload } from './workload.ts';
import { WORKLOADS } from './workloads/index.ts';

const SAFETY_TICKS = 8_000;
const CHANGED = 'members change during the faults';
const BACKED_UP = 'a backup is taken during traffic';
const RESTORED = 'a backup is restored during the faults';

/** Returns the simulation for a choice of services. */
export function standaloneOf(workloads: readonly Workload[]): ServiceSimulation {
  return withLogCheck<Record<string, Application>, Run>({
    name: 'standalone',
    nodeApis: 'reject',
    observed(choose) {
      const run = new Run(workloads, choose, false);
      const { hasWorker, node } = run.settings;
      run.threads = { a: node, b: hasWorker ? 'n2' : 'main', c: hasWorker ? 'n3' : 'main', d: 'main' };
      run.isLocal = choose('local store', 2) === 1;
      run.changesMembers = !run.isLocal && choose('member change', 2) === 1;
      return run;
    },
    variesThresholds: true,
    processes: { a: main },
    faults: {
      processes: { gapMax: 1_500, lengthMax: 600 },
      disk: { failurePerMille: 10, full: true },
      broker: NO_BROKER_FAULTS,
      network: { partitions: false, slowMax: 0 },
    },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 180_000,
    async run(world) {
      await Promise.all(world.observed.workloads.map((workload) => use(world, workload)));
      await whenAllHealthy(world);
      world.observed.isFinished = true;
    },
    ...propertiesOf(workloads, [CHANGED, RESTORED, BACKED_UP]),
  });
}

async function use(world: World, workload: Workload): Promise<void> {
  const clients = new Clients(world, workload);
  if (world.observed.changesMembers && 'changeMembers' in workload.operations) {
    const at = world.choose('time of the member change', SAFETY_TICKS);
    const change = world.sleep(at).then(() => clients.operator.until('changeMembers', null));
    await Promise.all([change, clients.operate(at + 1_000)]);
    if (!world.isHealed) world.observed.reached.add(CHANGED);
  }
  await world.pick('backup', [withoutBackup, restoreDuringFaults, backUpDuringTraffic, backUpDuringTraffic])(
    world,
    clients,
    workload,
  );
}

const withoutBackup = (_world: World, clients: Clients): Promise<void> => clients.complete();

/** The clients wait during the backup, so the restored service must have all that they saw. */
async function restoreDuringFaults(world: World, clients: Clients, workload: Workload): Promise<void> {
  // A resource would continue to change after the backup, unless all work has finished.
  if (workload.hasResource === true) await clients.complete();
  else await clients.operate(world.choose('time of the backup', SAFETY_TICKS));
  await restore(world, workload, await clients.backUp());
  if (!world.isHealed) world.observed.reached.add(RESTORED);
  await clients.complete();
}

/** The backup lacks later writes, so it is restored only after the clients have finished. */
async function backUpDuringTraffic(world: World, clients: Clients, workload: Workload): Promise<void> {
  const isChecked = 'backupDuringWrites' in workload.operations;
  const backingUp = world
    .sleep(world.choose('time of the backup', Math.max(1, SAFETY_TICKS - world.now)))
    .then(() => clients.backUp(isChecked ? 'backupDuringWrites' : 'backup'));
  const [file] = await Promise.all([backingUp, clients.complete()]);
  world.observed.reached.add(BACKED_UP);
  if (workload.hasResource === true) return;
  await restore(world, workload, file);
  const torn = isChecked ? await findTornBackup(clients.operator, file) : undefined;
  world.observed.tornBackup ??= torn;
}

async function restore(world: World, workload: Workload, file: string): Promise<void> {
  world.observed.restored.set(workload, file);
  world.kill('a', { powerLoss: true });
  // A restored PBFT group needs new keys, which the start generates.
  if (workload.name === 'pbft') delete world.observed.settings.keys;
  await world.start('a');
}

const DURABLE = WORKLOADS.filter(({ operations }) => 'backup' in operations);

export default standaloneOf(DURABLE);

/** The simulations of one service each. */
export const focused = focusOnEach(DURABLE, standaloneOf);
