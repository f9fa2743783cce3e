/** Reads the health reports of the processes, which must become `ok` after the faults. */
import type { System } from '@troupe/actors';
import type { ProcessProperties, ProcessWorld } from '@troupe/sim';

interface Observed {
  /** The first health report that stayed bad without faults, or good while calls failed. */
  wrongHealth: string | undefined;
  /** Whether no disk has been lost or replaced so far. A report of lost data is then wrong. */
  readonly hasAllDisks?: boolean;
}

type World = Pick<
  ProcessWorld<Record<string, Pick<System, 'health'>>, Observed>,
  'call' | 'isHealed' | 'now' | 'observed' | 'pick' | 'processes' | 'sleep'
>;

export const HEALTH_PROPERTIES: ProcessProperties<Observed> = {
  'health becomes ok, and then calls do not keep failing': ({ observed }) => observed.wrongHealth ?? true,
};

const POLL_TICKS = 150;
/** The time without faults in which a group must become healthy. Some problems are reported for a minute. */
const RECOVERY_TICKS = 70_000;
/** For this long, calls may fail in processes that report no problem. */
const UNREPORTED_TICKS = 25_000;

const DATA_LOSS = /lost every replica|being rebuilt/;
/** The workload 'stalled consumer' blocks this handler until the operator has finished, and checks that it then catches up. */
const INTENDED_STALL = /^The handler 'take' of \w+\/Consumer#/;

interface Report {
  readonly isHealthy: boolean;
  readonly reasons: string;
}

export async function healthOf(world: World, process: string): Promise<Report> {
  const asked = world.call(
    process,
    async (application) => {
      const { isHealthy, parts } = await application.health();
      const reasons = parts.flatMap(({ state, reason }) => (state === 'ok' ? [] : [reason]));
      const isOnlyStalled = reasons.length > 0 && reasons.every((reason) => INTENDED_STALL.test(reason));
      return { isHealthy: isHealthy || isOnlyStalled, reasons: reasons.join(' ') };
    },
    { label: 'health', timeout: 3_000 },
  );
  return await asked.catch((error: Error) => ({ isHealthy: false, reasons: error.message }));
}

/** Waits for the end of the faults, and returns the first process that then reports no problem. */
export async function whenHealthy(world: World, processes: readonly string[]): Promise<string> {
  while (!world.isHealed) await world.sleep(POLL_TICKS);
  return await untilHealthy(world, processes);
}

/**
 * Returns the first process that reports no problem. No fault may prevent that.
 *
 * @param asksAll whether each poll asks every process, and not a random one
 */
export async function untilHealthy(world: World, processes: readonly string[], asksAll = false): Promise<string> {
  // A report costs more than a second of idle time, so a long wait is polled less often.
  for (const since = world.now; ; await world.sleep(Math.max(POLL_TICKS, (world.now - since) >> 3))) {
    const asked = asksAll ? processes : [world.pick('reporting process', processes)];
    const { process, isHealthy, reasons } = await bestReport(world, asked);
    if (isHealthy) return process;
    if (world.observed.hasAllDisks === true && DATA_LOSS.test(reasons))
      world.observed.wrongHealth ??= `no disk was lost, but '${process}' reports: ${reasons}`;
    if (world.now - since > RECOVERY_TICKS) world.observed.wrongHealth ??= `'${process}' stays unhealthy: ${reasons}`;
  }
}

/** Resolves with the first healthy report without waiting for the others, or else with the last one. */
function bestReport(world: World, processes: readonly string[]): Promise<Report & { readonly process: string }> {
  return new Promise((resolve, reject) => {
    let left = processes.length;
    for (const process of processes)
      healthOf(world, process).then((report) => {
        if (--left === 0 || report.isHealthy) resolve({ ...report, process });
      }, reject);
  });
}

export async function whenAllHealthy(world: World, processes = world.processes): Promise<void> {
  await Promise.all(processes.map((process) => whenHealthy(world, [process])));
}

/** Compares the consecutive failures of one client with the health reports. */
export class HealthWatch {
  readonly #world: World;
  #unreportedSince: number | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  onSuccess(): void {
    this.#unreportedSince = undefined;
  }

  async onFailure(process: string, failure: string): Promise<void> {
    const world = this.#world;
    const isUnreported = world.isHealed && (await healthOf(world, process)).isHealthy;
    this.#unreportedSince = isUnreported ? (this.#unreportedSince ?? world.now) : undefined;
    if (world.now - (this.#unreportedSince ?? world.now) > UNREPORTED_TICKS)
      world.observed.wrongHealth ??= `health was ok while calls failed for ${UNREPORTED_TICKS} ticks, last ${failure}`;
  }
}
