/** An operator who believes the health report, and takes a member away as soon as one process reports no problem. */

import { whenHealthy } from '../health-reports.ts';
import { Clients, type World } from './clients.ts';
import type { Workload } from './workload.ts';

export const SURVIVED = 'a healthy group survives the loss of a member';

/** The member returns only after the others have served without it. A service that refills members loses the disk too. */
export async function loseMemberWhenHealthy(world: World, workload: Workload): Promise<void> {
  const run = world.observed;
  const reporter = await whenHealthy(world, workload.processes);
  if (workload.probe === undefined) return;
  const lost = world.pick('lost member', workload.processes);
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  run.memberLoss = { ended, description: `'${reporter}' reported no problem, and then '${lost}' was lost` };
  world.kill(lost);
  if (workload.refills === true) {
    run.hasAllDisks = false;
    world.disk(lost).wipe();
  }
  await new Clients(world, workload).operator.until(...workload.probe);
  run.memberLoss = undefined;
  run.reached.add(SURVIVED);
  resolve();
  await world.start(lost);
}
