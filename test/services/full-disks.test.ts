/** Every durable service can be backed up when the disks of all its members are full. */
import { expect } from 'vitest';
import { sweep } from '../repetitions.ts';
import { forEachService, membersOf, onDisk, onNodes } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, use, type World, writeTwice } from './fixtures/simulated.ts';
import type { Subject } from './fixtures/subjects.ts';

forEachService('is backed up after its disks have filled under load', onDisk, async (subject) => {
  const processes = subject.isUnplaced === true ? undefined : membersOf(subject);
  for (const gap of sweep([11, 0, 400]))
    await simulate(
      processes ?? ['a'],
      mainOf(subject, { ...(processes && { processes }) }),
      (world) => fillAndBackUp(world, subject, gap),
      gap,
    );
});

/** @param gap the time between the moments at which two disks fill */
async function fillAndBackUp(world: World, subject: Subject, gap: number): Promise<void> {
  await Promise.all(world.processes.map(world.whenUp));
  let receipt = await writeTwice(world, subject);
  const write = (number: number) =>
    world.call('a', ({ handle, system }) => subject.write(handle, number, { timeout: 1_000 }, system));
  const load = (async () => {
    for (let number = 3; ; number++) receipt = await write(number);
  })().catch(() => {});
  for (const name of world.processes) {
    await world.sleep(gap);
    world.disk(name).fill();
  }
  await load;
  await expect(write(10_000)).rejects.toThrow();

  // These are the chunks that `backup` and the command line write to another disk.
  const chunks = await world.call('a', ({ handle }) => Array.fromAsync<Uint8Array>(handle.backupChunks({})));

  for (const name of world.processes) world.disk(name).free();
  await use(world, 'a', (handle, system) => subject.write(handle, 10_001, undefined, system));
  for (const name of world.processes) world.kill(name);
  await world.disk('a').writeFile('/backup', Buffer.concat(chunks));
  const storage = { directory: '/restored', restore: '/backup' };
  await world.upgrade('a', mainOf(subject, { ...onNodes(subject), storage }));
  expect(await holds(world, subject, receipt)).toBe(true);
}
