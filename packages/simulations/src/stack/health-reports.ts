/** An operator who believes the health report, and takes a member away as soon as one process reports no problem. */
import { Clients, type World } from './clients.ts';
import type { Workload } from './workload.ts';

export const SURVIVED = 'a healthy group survives the loss of a member';

const POLL_TICKS = 150;
/** The time without faults in which a group must become healthy. */
const RECOVERY_TICKS = 40_000;

interface Report {
  readonly isHealthy: boolean;
  readonly reasons: string;
}

export async function healthOf(world: World, process: string): Promise<Report> {
  const asked = world.call(
    process,
    async (application) => {
      const { isHealthy, parts } = await application.health();
      return { isHealthy, reasons: parts.flatMap(({ state, reason }) => (state === 'ok' ? [] : [reason])).join(' ') };
    },
    { label: 'health', timeout: 3_000 },
  );
  return await asked.catch((error: Error) => ({ isHealthy: false, reasons: error.message }));
}

/** Waits for the end of the faults, and returns the first process that then reports no problem. */
export async function whenHealthy(world: World, processes: readonly string[]): Promise<string> {
  while (!world.isHealed) await world.sleep(POLL_TICKS);
  for (const since = world.now; ; await world.sleep(POLL_TICKS)) {
    const process = world.pick('reporting process', processes);
    const { isHealthy, reasons } = await healthOf(world, process);
    if (isHealthy) return process;
    if (world.now - since > RECOVERY_TICKS) world.observed.stalled ??= `'${process}' stays unhealthy: ${reasons}`;
  }
}

/** The member returns only after the others have served without it. A service that refills members loses the disk too. */
export async function loseMemberWhenHealthy(world: World, workload: Workload): Promise<void> {
  const run = world.observed;
  const reporter = await whenHealthy(world, workload.processes);
  if (workload.probe === undefined) return;
  const lost = world.pick('lost member', workload.processes);
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  run.memberLoss = { ended, description: `'${reporter}' reported no problem, and then '${lost}' was lost` };
  world.kill(lost);
  if (workload.refills === true) world.disk(lost).wipe();
  await new Clients(world, workload).operator.until(...workload.probe);
  run.memberLoss = undefined;
  run.reached.add(SURVIVED);
  resolve();
  await world.start(lost);
}
