/** Every durable service recovers by itself when its disk works again. The shipped code runs in a simulated process. */
import { expect, it, vi } from 'vitest';
import { Prober } from '../service-kit/fixtures/probe.ts';
import { forEachService, onDisk, onNodes } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, use, type World, writeTwice } from './fixtures/simulated.ts';
import type { Any, Subject } from './fixtures/subjects.ts';

const failWrites = (world: World, failure: string) =>
  vi.spyOn(Reflect.get(world.disk('a'), 'disk'), 'writeFault').mockReturnValue(failure);

forEachService('accepts writes again after I/O errors, and keeps them', onDisk, async (subject) => {
  await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
    const before = await writeTwice(world, subject);
    const fault = failWrites(world, 'failed');
    const failing = world.call('a', ({ handle, system }) => subject.write(handle, 3, { timeout: 500 }, system));
    await expect(failing).rejects.toMatchObject({ code: expect.stringMatching(/^TROUPE_/) });
    fault.mockRestore();
    const after = await use(world, 'a', (handle, system) => subject.write(handle, 4, undefined, system));
    world.kill('a', { powerLoss: true });
    await world.start('a');
    expect([await holds(world, subject, before), await holds(world, subject, after)]).toEqual([true, true]);
  });
});

for (const failure of ['failed', 'full'])
  it(`backs up an idle service from defineService after a write to a ${failure} disk`, async () => {
    const subject = { start: (system: Any, options: Any) => Prober.start(system, options) } as Subject;
    const nodes = { a: 'main' };
    await simulate(['a'], mainOf(subject, { nodes }), async (world) => {
      const request = (body: object) => use(world, 'a', (handle) => handle.request(body));
      await request({ kind: 'put', key: 'kept', value: 1 });
      const fault = failWrites(world, failure);
      expect(await request({ kind: 'put', key: 'other', value: 2 })).not.toBe('stored');
      fault.mockRestore();
      await world.call('a', ({ handle }) => handle.backup('/backup'));
      await world.upgrade('a', mainOf(subject, { nodes, storage: { directory: '/restored', restore: '/backup' } }));
      expect(await request({ kind: 'get', key: 'kept' })).toBe(1);
    });
  });
