/** Every durable service recovers by itself when its disk works again. The shipped code runs in a simulated process. */
import { expect, vi } from 'vitest';
import { forEachService, onDisk, onNodes } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, use, writeTwice } from './fixtures/simulated.ts';

forEachService('accepts writes again after I/O errors, and keeps them', onDisk, async (subject) => {
  await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
    const before = await writeTwice(world, subject);
    const fault = vi.spyOn(Reflect.get(world.disk('a'), 'disk'), 'writeFault').mockReturnValue('failed');
    const failing = world.call('a', ({ handle, system }) => subject.write(handle, 3, { timeout: 500 }, system));
    await expect(failing).rejects.toMatchObject({ code: expect.stringMatching(/^TROUPE_/) });
    fault.mockRestore();
    const after = await use(world, 'a', (handle, system) => subject.write(handle, 4, undefined, system));
    world.kill('a', { powerLoss: true });
    await world.start('a');
    expect([await holds(world, subject, before), await holds(world, subject, after)]).toEqual([true, true]);
  });
});
