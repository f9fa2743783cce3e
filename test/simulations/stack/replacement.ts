/**
 * An operator replaces the disk of every member in turn, as the manual describes, and waits only until health is ok. Then
 * all processes lose power. This happens twice. The service must keep the promises of `stack`, as if it had kept its disks.
 */
import { isTroupeError } from '@troupe/protocol';
import { NO_BROKER_FAULTS, type SimulatedProcess } from '@troupe/sim';
import { untilHealthy } from '../health-reports.ts';
import { withLogCheck } from '../log-watch.ts';
import { type Application, main } from './application.ts';
import { Clients, type World } from './clients.ts';
import { focusOnEach, type ServiceSimulation } from './focus.ts';
import { propertiesOf } from './properties.ts';
import { PROCESSES, Run } from './run.ts';
import type { Placement, Result, Workload } from './workload.ts';
import { ALL_WORKLOADS } from './workloads/index.ts';

/** The scenario ends the delays itself, after the power loss. */
const SAFETY_TICKS = 1_000_000;
const CONDITIONS = ['while idle', 'under load', 'on threads', 'across processes'] as const;
/** The longest pause of a client under load, in ticks. */
const PAUSE_MAX = 400;
const INTERRUPTION_TICKS = 600;
const INVITATION_TICKS = 6_000;
const INVITATION_POLL_TICKS = 100;
/** Idle time costs as much as a replacement, so the operator rarely waits until the old process has been evicted. */
const INVITED_START_TICKS = [20, 20, 20, 20, 300, 300, 1_000, 6_000];
/** A member catches up in about this time. */
const CATCH_UP_TICKS = 600;
const DISK_TICKS = [0, 5, 20];
/** A disk that stayed slower than the load would rightly keep its member from catching up. */
const SLOW_DISK_TICKS = 20_000;
/**
 * A PBFT replica writes every checkpoint that it passes. With a tiny interval and values of this length, those writes limit
 * the group too, so the replica gains nothing on it. The load therefore ends if a replacement takes this long.
 */
const HEAVY_LOAD = { length: 100_000, ticks: 40_000 } as const;

class ReplacementRun extends Run {
  override readonly crashesOnReply = false;
  override hasAllDisks = false;
  readonly workload: Workload;
  /** How far the `bootstrap` of the replaced member's store has come. */
  bootstrap: 'needed' | 'begun' | 'done' = 'done';
  /** Whether the operator calls `replaceMember`, instead of starting the member with `storage.join`. */
  isInvited = false;
  /** The time at which the clients stop, unless the replaced member has caught up. */
  loadEndsAt = Infinity;

  constructor(workload: Workload, choose: (label: string, n: number) => number) {
    // On threads, every replacement restarts all members, which hides most of their differences.
    const isOnThreads = workload.needsProcesses !== true && choose('on threads', 5) === 4;
    const isLarge = !isOnThreads && workload.hasAnySize === true && choose('five members', 8) === 7;
    super([isLarge ? { ...workload, processes: PROCESSES.slice(0, 5) } : workload], choose, false);
    this.workload = this.workloads[0] as Workload;
    const { hasWorker, node } = this.settings;
    if (isOnThreads) this.threads = { a: node, b: hasWorker ? 'n2' : 'main', c: hasWorker ? 'n3' : 'main', d: 'main' };
  }

  override placementOf(workload: Workload, process: string): Placement {
    const { storage, ...placement } = super.placementOf(workload, process);
    const joins = workload.canJoin === true && !this.isInvited && this.replacesIn(process);
    return { ...placement, storage: { directory: storage.directory, create: true, ...(joins && { join: true }) } };
  }

  replacesIn(process: string): boolean {
    return this.replaced !== undefined && this.processOf(this.replaced) === process;
  }

  processOf(member: string): string {
    return this.threads === undefined ? member : 'a';
  }
}

async function bootstrapAndStart(process: SimulatedProcess<Run>): Promise<Application> {
  const run = process.observed as ReplacementRun;
  const { workload, replaced } = run;
  if (run.bootstrap !== 'done' && run.replacesIn(process.name)) {
    const isRepeated = run.bootstrap === 'begun';
    run.bootstrap = 'begun';
    const { directory } = run.placementOf(workload, process.name).storage;
    await workload.bootstrap?.(directory, replaced as string).catch((error: unknown) => {
      // The interrupted call had finished its work. The error then says to start the member.
      if (!isRepeated || !isTroupeError(error, 'TROUPE_PBFT_STORE_EXISTS')) throw error;
    });
    run.bootstrap = 'done';
  }
  return await main(process);
}

/** Returns the simulation for a choice of services. */
export function replacementOf(workloads: readonly Workload[]): ServiceSimulation {
  const { always, finally: promises } = propertiesOf(workloads, []);
  return withLogCheck<Record<string, Application>, Run>({
    name: 'replacement',
    nodeApis: 'simulate',
    observed: (choose) => new ReplacementRun(workloads[choose('service', workloads.length)] as Workload, choose),
    variesThresholds: true,
    processes: Object.fromEntries(PROCESSES.map((name) => [name, bootstrapAndStart])),
    shape: (run) => run.processesOf(run.workloads[0] as Workload),
    // The replaced member is the one fault that a group must tolerate, so there are only delays.
    faults: {
      processes: { crashes: () => 0, pauses: false, threadCrashes: false },
      network: { partitions: false, slowMax: 0 },
      connections: { resets: false, stallMax: 0, halfOpen: false },
      broker: NO_BROKER_FAULTS,
    },
    safetyTicks: SAFETY_TICKS,
    livenessTicks: 180_000,
    run: replaceAll,
    always,
    finally: promises,
    sometimes: Object.fromEntries(
      CONDITIONS.map((name) => [`all disks are replaced ${name}`, ({ observed }) => observed.reached.has(name)]),
    ),
  });
}

async function replaceAll(world: World): Promise<void> {
  const run = world.observed as ReplacementRun;
  const clients = new Clients(world, run.workload);
  await Promise.all(world.processes.map(world.whenUp));
  // Load hides some faults and shows others, so every seed has a round of each kind.
  const beginsUnderLoad = world.choose('load first', 2) === 1;
  for (const isUnderLoad of [beginsUnderLoad, !beginsUnderLoad]) {
    await clients.operate(world.now + 50 + world.choose('time of the first replacement', 500));
    let isReplacing = true;
    const load = clients.operateWhile(() => isUnderLoad && isReplacing && world.now < run.loadEndsAt, PAUSE_MAX);
    const writes =
      !isUnderLoad && run.workload.bootstrap !== undefined && world.choose('one write after each start', 3) > 0;
    await untilHealthy(world, world.processes);
    for (let left = run.workload.processes; left.length > 0;) {
      const member = world.pick('replaced member', left);
      left = left.filter((other) => other !== member);
      await replace(world, run, member, writes ? clients : undefined);
    }
    isReplacing = false;

    run.replaced = undefined;
    for (const process of world.processes) world.kill(process, { powerLoss: true });
    if (isUnderLoad !== beginsUnderLoad) world.heal();
    await Promise.all([load, ...world.processes.map(world.start)]);
    run.reached.add(isUnderLoad ? 'under load' : 'while idle');
  }
  await clients.finish();
  run.reached.add(run.threads === undefined ? 'across processes' : 'on threads');
}

/** @param writer writes once before the operator asks for health */
async function replace(world: World, run: ReplacementRun, member: string, writer: Clients | undefined): Promise<void> {
  const { workload } = run;
  const process = run.processOf(member);
  const disk = world.disk(process);
  run.replaced = member;
  if (world.choose('stop gracefully', 2) === 1) await world.stop(process);
  else world.kill(process, { powerLoss: true });

  if (run.threads === undefined) {
    disk.wipe();
  } else {
    const { directory } = run.placementOf(workload, process).storage;
    for (const folder of workload.storeFolders ?? ['.']) {
      await disk.remove(`${directory}/${folder}/${member}`);
      await disk.syncDirectory(`${directory}/${folder}`);
    }
  }
  run.bootstrap = 'needed';
  disk.slow(world.pick('disk delay', DISK_TICKS));
  // A resource is a second group, which the call would not replace.
  const hasCall = workload.canJoin === true && 'changeMembers' in workload.operations && workload.hasResource !== true;
  run.isInvited = hasCall && run.threads === undefined && world.choose('replaceMember', 3) === 2;
  if (run.isInvited) {
    await invite(world, run, member);
  } else if (world.choose('interruption', 3) === 2) {
    void world.start(process);
    await world.sleep(1 + world.choose('time of the interruption', INTERRUPTION_TICKS));
    world.kill(process, { powerLoss: true });
  }
  await world.start(process);
  if (writer !== undefined && workload.probe !== undefined) {
    // A new write can make an empty store look complete. Under load, a checkpoint would soon repair it.
    await world.sleep(CATCH_UP_TICKS);
    await writer.operator.until(...workload.probe);
    await world.sleep(CATCH_UP_TICKS >> 2);
  }
  // Mostly, the operator believes whichever process is the first to report no problem.
  const asksAll = world.choose('ask all processes', 4) > 0;
  const healthy = untilHealthy(
    world,
    asksAll ? world.processes : [world.pick('asked process', world.processes)],
    asksAll,
  );
  if (workload.bootstrap !== undefined && run.settings.largeLength >= HEAVY_LOAD.length)
    run.loadEndsAt = world.now + HEAVY_LOAD.ticks;
  await Promise.race([healthy, world.sleep(SLOW_DISK_TICKS)]);
  disk.slow(0);
  await healthy;
  run.loadEndsAt = Infinity;
}

/** Calls `replaceMember` in another process, and returns while that call waits for the member's process. */
async function invite(world: World, { workload }: ReplacementRun, member: string): Promise<void> {
  const timeout = 60_000;
  const request = { service: workload.name, argument: member, timeout, abortAfter: timeout, isFromActor: false };
  const call = (name: string): Promise<Result<unknown>> =>
    world.call(member === 'a' ? 'b' : 'a', (application) => application.perform({ ...request, name }), { timeout });
  const isInviting = (): Promise<boolean> =>
    call('isInviting').then((result) => result.type === 'ok' && !!result.value);
  call('replaceMember').catch(() => {});
  for (const end = world.now + INVITATION_TICKS; world.now < end && !(await isInviting());)
    await world.sleep(INVITATION_POLL_TICKS);
  await world.sleep(world.pick('delay of the invited process', INVITED_START_TICKS));
}

const REPAIRABLE = ALL_WORKLOADS.filter(({ canJoin, refills, bootstrap }) => canJoin || refills || bootstrap);

export default replacementOf(REPAIRABLE);

/** The simulations of one service each. */
export const focused = focusOnEach(REPAIRABLE, replacementOf);
