/** A deployment without faults. The operator drains and restarts one process at a time, and believes the health report. */

import { whenAllHealthy } from '../health-reports.ts';
import type { World } from './clients.ts';

export const DEPLOYED = 'every process is restarted as planned';

const POLL_TICKS = 100;

export async function restartEach(world: World): Promise<void> {
  const run = world.observed;
  for (const process of world.processes) {
    run.draining = process;
    do await world.sleep(POLL_TICKS);
    while (run.callsInFlight.includes(process));
    await world.restart(process);
    await whenAllHealthy(world);
  }
  run.draining = undefined;
  run.reached.add(DEPLOYED);
}
