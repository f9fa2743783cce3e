/** A process learns of its peers from a `find` and a watch. A slow `find` must not replace the watch's newer list. */
import { Receptionist } from '@troupe/actors/host';
import { expect, onTestFinished, vi } from 'vitest';
import { forEachService } from './fixtures/scenarios.ts';
import { mainOf, simulate, use } from './fixtures/simulated.ts';
import { type Any, Cell, SUBJECTS } from './fixtures/subjects.ts';

const processes = ['a', 'b', 'c'];
const keys = Array.from({ length: 24 }, (_, key) => `k${key}`);

/** Restarts `b`. Each of its finds of a key is delayed, and `c` restarts meanwhile. */
async function restartDuringFind(world: Any, main: Any, key: RegExp): Promise<void> {
  const { find } = Receptionist.prototype as Any;
  const restarts: Promise<void>[] = [];
  await world.upgrade('b', (process: Any) => {
    const spy = vi.spyOn(Receptionist.prototype as Any, 'find').mockImplementation(async function (this: Any, wanted) {
      const refs = await find.call(this, wanted);
      if (this.remote?.node.process !== 'b' || !key.test(String(wanted))) return refs;
      restarts.push(world.sleep(1).then(() => world.restart('c')));
      await process.sleep(8_000);
      return refs;
    });
    onTestFinished(() => spy.mockRestore());
    return main(process);
  });
  expect(await Promise.all(restarts)).not.toEqual([]);
}

forEachService(
  'reaches a process that restarted while this one searched for its peers',
  (subject) => subject === SUBJECTS['entity'] || subject === SUBJECTS['dht'],
  async (subject, id) => {
    const main = mainOf(subject, { processes });
    await simulate(processes, main, async (world) => {
      await Promise.all(processes.map(world.whenUp));
      await restartDuringFind(world, main, id === 'dht' ? /cluster\/dht\/subject$/ : /^troupe\/entit[a-z]+$/);
      await world.sleep(5_000);
      const answers = await use(world, 'b', async (handle, system) =>
        id === 'dht'
          ? [...(await handle.status()).members.values()].map(({ role }) => role)
          : await Promise.all(keys.map((key) => system.entity(Cell, key).ask.get())),
      );
      expect(answers).toEqual(id === 'dht' ? ['active', 'active', 'active'] : keys.map(() => 0));
    });
  },
);
