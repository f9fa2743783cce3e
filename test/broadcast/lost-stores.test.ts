import { describe, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { healthOf, mainOf, simulate, startError, until, use, type World } from '../services/fixtures/simulated.ts';
import { allUp } from '../simulate.ts';
import { Causal, Total } from './fixtures/boards.ts';

const processes = ['a', 'b', 'c'];
const request = (world: World, member: string, value: unknown): Promise<unknown> =>
  use(world, member, (board) => board.request(value, { member }));

describe.each([Causal, Total])('$name', (Board) => {
  const main = (join: boolean, logEntriesMax = 16) =>
    mainOf(Board as never, { processes, storage: { directory: '/data', join }, options: { logEntriesMax } });

  it('rejects an old copy of a disk, and rebuilds it from all other members, also after power losses', async () => {
    await simulate(processes, main(false), async (world) => {
      await allUp(world);
      const notes: number[] = [];
      const post = async (member: string): Promise<void> => {
        expect(await request(world, member, notes.length)).toBe('accepted');
        notes.push(notes.length);
        await world.sleep(200);
      };
      const copy = world.disk('b').copy();
      for (const member of 'abcabcabc') await post(member);
      await world.stop('a');
      await post('b');
      await world.stop('b');
      world.disk('b').replace(copy);
      await world.start('b');
      expect(await startError(world, 'b')).toMatchObject({ code: 'TROUPE_GROUP_STORE_OUTDATED' });
      await world.upgrade('b', main(true));
      expect(await startError(world, 'b')).toMatchObject({ kind: 'unavailable', data: { missing: ['a'] } });

      await world.start('a');
      await world.stop('b');
      world.disk('b').slow(10);
      const begin = world.now;
      await world.start('b');
      const duration = world.now - begin;
      for (const step of sweep(Array.from({ length: 15 }, (_, at) => at + 1))) {
        await post('b');
        await world.stop('b');
        world.disk('b').replace(copy);
        void world.start('b');
        await world.sleep(Math.ceil((duration * step) / 16));
        world.kill('b', { powerLoss: true });
        await world.start('b');
      }
      for (const member of processes) {
        await until(world, member, 'isHealthy');
        expect(await request(world, member, 'list')).toEqual(notes);
      }
    });
  });

  it('is not ready, and the group is not healthy, until a member has delivered what it missed', async () => {
    await simulate(processes, main(false, 1_000), async (world) => {
      await allUp(world);
      await world.stop('c');
      for (let count = 0; count < 24; count++) await request(world, 'a', 'x'.repeat(250_000));
      world.broker.slow('c', 20);
      await world.start('c');
      expect((await healthOf(world, 'a')).isHealthy).toBe(false);
      await until(world, 'c', 'isReady');
      expect(await request(world, 'c', 'list')).toHaveLength(24);
    });
  });
});
