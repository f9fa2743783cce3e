/** Destroys the disk of one process during the faults. The process returns with `storage.join` and replaces its members. */
import type { World } from './clients.ts';

export const REPLACED = 'a member is replaced after a disk loss';

const DELAY_MAX = 3_000;

export async function loseDisk(world: World): Promise<void> {
  const run = world.observed;
  if (!run.workloads.every(({ canJoin }) => canJoin === true) || world.choose('disk loss', 2) === 0) return;
  // A group can replace a member only after all its founders have created their stores.
  await Promise.all(world.processes.map(world.whenUp));
  await world.sleep(world.choose('time of the disk loss', DELAY_MAX));
  if (world.isHealed) return;
  const process = world.pick('lost disk', world.processes);
  world.kill(process);
  world.disk(process).wipe();
  run.hasAllDisks = false;
  run.replaced = process;
  void world.start(process).then(() => run.reached.add(REPLACED));
}
