import { describe, expect, it } from 'vitest';
import { Worker } from './fixtures/worker.ts';
import { onEveryHost } from './hosts.ts';

onEveryHost('slow work', { slowMessage: 40, slowHandler: 80 }, (stage) => {
  const slow = () => stage.events.filter((event) => event.type === 'slow');

  describe('is reported with the handler and the measurement', () => {
    it('if a message blocks its node', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await worker.ask.burn(60);
      // Other handlers may also have been slow on a loaded machine.
      const told = () => slow().find((event) => event.handler === 'burn');
      await stage.until(told);
      expect(told()).toMatchObject({ handler: 'burn', measured: 'busy', node: stage.there });
      expect(`${told()?.actor}`).toBe(`${worker}`);
      expect(told()?.milliseconds).toBeGreaterThan(40);
    });

    it('without counting the time that the application spent before the turn began', async () => {
      const here = await stage.system.spawn(Worker, undefined, { node: 'main' });
      const other = await stage.system.spawn(Worker, undefined, { node: 'main' });
      here.tell.burn(0);
      other.tell.burn(0);
      // Longer than any scheduling delay, which would also be reported.
      const busy = 1_500;
      const until = performance.now() + busy;
      while (performance.now() < until);
      await Promise.all([here.ask.burn(0), other.ask.burn(0)]);
      expect(slow().filter((event) => event.milliseconds >= busy)).toEqual([]);
    });

    it('if an async handler takes long, even if it only waits', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      // Retry. A timer counts from the start of its turn, so it fires early if the turn was delayed.
      await stage.until(async () => {
        await worker.ask.nap(100);
        return slow().some((event) => event.measured === 'elapsed');
      });
      const told = slow().find((event) => event.measured === 'elapsed');
      expect(told).toMatchObject({ handler: 'nap', messages: 1, node: stage.there });
      expect(told?.milliseconds).toBeGreaterThan(80);
    });
  });
});
