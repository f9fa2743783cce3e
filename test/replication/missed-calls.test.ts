/** Without a total order, a member that runs missed calls with other code still ends with the outcome that they had. */
import { currentDisk } from '@troupe/service-kit';
import { durableCausal, durableFifo } from 'troupe/broadcast';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { sweep } from '../repetitions.ts';
import type { World } from '../services/fixtures/simulated.ts';
import {
  add,
  edited,
  free,
  groupOn,
  type Handlers,
  rebuilt,
  settledTotals,
  totalAt,
  withFee,
} from './fixtures/unordered-bank.ts';

sampleMatrix();

describe.each([
  ['causal', durableCausal],
  ['FIFO', durableFifo],
])('a %s table', (_, broadcast) => {
  const group = (members: string, padding = '') => groupOn(broadcast, members, padding);

  it.each([
    { members: 'abc', down: 'c', how: 'stop', old: free, next: edited },
    { members: 'abc', down: 'c', how: 'kill', old: free, next: edited },
    { members: 'ab', down: 'a', how: 'stop', old: free, next: edited },
    { members: 'abc', down: 'ab', how: 'stop', old: free, next: edited },
    { members: 'abc', down: 'a', how: 'stop', old: withFee(0), next: withFee(10) },
  ] as const)('keeps the past of $members after an edit while $down was down ($how)', async (row) => {
    const { members, down, how, old, next } = row;
    const { run, deploy } = group(members);
    const writer = [...members].find((name) => !down.includes(name)) as string;
    await run(old, async (world) => {
      for (const name of down) await world[how](name);
      for (const amount of [100, 100.5, 100]) await add(world, writer, amount);
      await deploy(world, next);
      expect(await settledTotals(world, members)).toEqual([...members].map(() => 300.5));
      await add(world, down[0] as string, 100);
      await world.sleep(500);
      for (const name of members) world.kill(name, { powerLoss: true });
      await Promise.all([...members].map((name) => world.start(name)));
      expect(await settledTotals(world, members)).toEqual([...members].map(() => 390.5));
    });
  });

  it('corrects a member that has missed two edits, and is stopped right after its start', async () => {
    const { run, deploy } = group('abc');
    await run(withFee(0), async (world) => {
      await world.stop('a');
      await add(world, 'b', 100);
      await deploy(world, withFee(10), 'bc');
      await add(world, 'c', 100);
      await deploy(world, withFee(30));
      await world.stop('a');
      await deploy(world, withFee(30));
      expect(await settledTotals(world, 'abc')).toEqual([190, 190, 190]);
    });
  });

  /** Every right total is a multiple of 1,000, because the later calls add the fee to their amount. */
  it.each(sweep([0, 1, 2, 3, 4, 5, 6, 7]))(
    'never answers from missed calls, under load and kills (seed %i)',
    async (seed) => {
      const [old, next] = seed % 2 === 0 ? [free, edited] : [withFee(0), withFee(10)];
      const { run, deploy } = group('abc', 'x'.repeat(seed % 4 >= 2 ? 1_500_000 : 0));
      async function scenario(world: World): Promise<void> {
        const missed = 1 + world.choose('missed calls', 30);
        await world.stop('c');
        for (let call = 0; call < missed; call++) await add(world, call % 3 === 0 ? 'a' : 'b', 1_000);
        await deploy(world, next);
        const answers: number[] = [];
        const calls = { sent: missed, acknowledged: missed };
        const end = world.now + 5_000;
        async function use(member: string, isWrite: boolean): Promise<void> {
          for (; world.now < end; await world.sleep(1 + world.choose('pause', 150))) {
            await world.whenUp(member);
            calls.sent += Number(isWrite);
            const answer = await (isWrite
              ? add(world, member, 1_010)
              : world.call(member, ({ handle }) => handle.ask.total(undefined, { member }))
            ).catch(() => undefined);
            if (answer === undefined) continue;
            answers.push(answer);
            calls.acknowledged += Number(isWrite);
          }
        }
        async function kill(): Promise<void> {
          for (let kills = world.choose('kills', 3); kills > 0; kills--) {
            const member = world.choose('victim', 3) === 0 ? 'a' : 'c';
            await world.sleep(world.choose('moment', 250));
            world.kill(member, { powerLoss: true });
            await world.start(member);
          }
        }
        await Promise.all([use('a', true), use('b', true), use('c', true), use('c', false), kill()]);
        expect(answers.length).toBeGreaterThan(20);
        expect(answers.filter((total) => total % 1_000 !== 0)).toEqual([]);
        const [total = 0, ...others] = await settledTotals(world, 'abc');
        expect(others).toEqual([total, total]);
        expect(total % 1_000).toBe(0);
        expect(total).toBeGreaterThanOrEqual(1_000 * calls.acknowledged);
        expect(total).toBeLessThanOrEqual(1_000 * calls.sent);
      }
      await run(old, scenario, seed);
    },
  );

  it('holds its replies again when an origin returns with more missed calls', async () => {
    const { run, deploy } = group('abc');
    await run(free, async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await world.sleep(500);
      await world.stop('b');
      await add(world, 'a', 100);
      await world.stop('a');
      await deploy(world, edited, 'bc');
      await world.sleep(5_000);
      expect(await totalAt(world, 'c')).toBe(100);
      const restart = deploy(world, edited, 'a');
      const totals = new Set<number>();
      for (const end = world.now + 3_000; world.now < end; await world.sleep(10)) totals.add(await totalAt(world, 'c'));
      await restart;
      expect([...totals]).toEqual([100, 200]);
    });
  });

  it('corrects a large table after an edit that leaves its source text', async () => {
    const { run, deploy } = group('abc', 'x'.repeat(1_500_000));
    await run(withFee(0), async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await deploy(world, withFee(10));
      expect(await settledTotals(world, 'abc')).toEqual([100, 100, 100]);
    });
  });

  it('serves with a member down, although the others have both missed calls', async () => {
    const { run, deploy } = group('abc');
    await run(free, async (world) => {
      await world.stop('a');
      await world.stop('b');
      await add(world, 'c', 100);
      await Promise.all([world.start('a'), world.start('b')]);
      await world.sleep(100);
      world.kill('c');
      await deploy(world, rebuilt, 'ab');
      await add(world, 'a', 1);
      await world.sleep(500);
      await world.start('c');
      expect(await settledTotals(world, 'abc')).toEqual([101, 101, 101]);
    });
  });

  it('stops if it is not deterministic, also when calls are concurrent', async () => {
    let draws = 0;
    await group('abc').run({ add: (state) => (state.total += 2 ** draws++) }, async (world) => {
      await Promise.all([...'abcabc'].map((member) => add(world, member, 1)));
      await world.sleep(10_000);
      for (const member of 'abc')
        await expect(totalAt(world, member)).rejects.toMatchObject({ code: 'TROUPE_STATE_DIFFERS' });
    });
  });

  it('stops a member that gets another state from the same calls in the same order', async () => {
    const { run, deploy } = group('abc');
    await run(withFee(0), async (world) => {
      await Promise.all([...'abc'].map((member) => add(world, member, 100)));
      await deploy(world, withFee(10), 'c');
      await world.sleep(3_000);
      await add(world, 'a', 100);
      await world.sleep(6_000);
      await expect(totalAt(world, 'c')).rejects.toMatchObject({ code: 'TROUPE_STATE_DIFFERS' });
      expect([await totalAt(world, 'a'), await totalAt(world, 'b')]).toEqual([400, 400]);
    });
  });

  it.each(sweep([0, 1, 2]))('never stops a table whose state depends on the order of calls (seed %i)', async (seed) => {
    const on: Handlers = {
      // The keys have the order of their first calls, and the rounding of the sum follows that order.
      add: (state, amount) => void (state.amounts ??= new Map()).set(amount, amount),
      sum: (state) => (state.total = [...state.amounts.values()].reduce((sum, amount) => sum + amount, 0)),
    };
    async function scenario(world: World): Promise<void> {
      const amounts = [1e17, 1, -1e17];
      await Promise.all(amounts.map((amount, at) => add(world, 'abc'[at] as string, amount)));
      await world.sleep(3_000);
      await world.call('a', ({ handle }) => handle.ask.sum());
      await world.sleep(10_000);
      const totals = await Promise.all([...'abc'].map((member) => totalAt(world, member)));
      expect(totals.filter((total) => total === 0 || total === 1)).toHaveLength(3);
    }
    await group('abc').run(on, scenario, seed);
  });

  it('does not start an edited member beside members with the old code', async () => {
    const { run, deploy } = group('abc');
    await run(free, async (world) => {
      await deploy(world, edited, 'c');
      await expect(totalAt(world, 'c')).rejects.toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
      await add(world, 'a', 100);
      await deploy(world, free, 'c');
      expect(await settledTotals(world, 'abc')).toEqual([100, 100, 100]);
    });
  });

  it('corrects a member with a state of several pages while calls continue', async () => {
    const { run, deploy } = group('abc', 'x'.repeat(2_500_000));
    await run(free, async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await deploy(world, edited);
      // Calls then arrive while the state is in transit.
      world.broker.slow('a', 40);
      let [total, last] = [100, 0];
      for (const end = world.now + 6_000; world.now < end; total += 2) {
        await add(world, 'a', 11);
        await world.sleep(100);
        last = await add(world, 'c', 11);
        await world.sleep(100);
      }
      expect(last).toBe(total);
      expect(await settledTotals(world, 'abc')).toEqual([total, total, total]);
    });
  });

  it.each(sweep([0, 1, 2, 3, 4, 5]))('never stops rebuilt code that adds fractions (seed %i)', async (seed) => {
    const { run, deploy } = group('abc');
    let sum = 0;
    async function addConcurrently(world: World, members: string): Promise<void> {
      for (let round = 0; round < 8; round++) {
        const amounts = [...members].map(() => (1 + world.choose('amount', 1_000)) / 7);
        await Promise.all(amounts.map((amount, at) => add(world, members[at] as string, amount)));
        for (const amount of amounts) sum += amount;
      }
    }
    async function scenario(world: World): Promise<void> {
      await world.stop('c');
      await addConcurrently(world, 'ab');
      await deploy(world, rebuilt, 'ac');
      await addConcurrently(world, 'abc');
      await world.sleep(1_000 + world.choose('kill', 3_000));
      world.kill('c', { powerLoss: true });
      await world.start('c');
      // The order of the additions changes the last digits of a sum, which can degrade health.
      for (const total of await settledTotals(world, 'abc', 'isReady')) expect(total).toBeCloseTo(sum, 6);
    }
    await run(free, scenario, seed);
  });

  it('stops a member that crashed before an edit, until it runs the previous code or is replaced', async () => {
    const { run, deploy, main } = group('abc');
    await run(free, async (world) => {
      await add(world, 'a', 100);
      await world.sleep(500);
      world.kill('b');
      world.kill('c');
      await add(world, 'a', 100);
      await deploy(world, edited);
      for (const name of 'bc')
        await expect(totalAt(world, name)).rejects.toMatchObject({
          code: 'TROUPE_STATE_DIFFERS',
          message: expect.stringContaining('Start the previous code'),
        });
      await world.stop('c');
      await deploy(world, free, 'ab');
      await world.sleep(2_000);
      await deploy(world, edited, 'ab');
      await world.upgrade('c', async (setup) => {
        await currentDisk().remove('/data/c');
        return await main(edited, { join: true })(setup);
      });
      expect(await settledTotals(world, 'abc')).toEqual([200, 200, 200]);
    });
  });

  it('stops a member that lacks the handler of a missed call, until it runs the previous code', async () => {
    const { run, deploy } = group('abc');
    const renamed = { credit: free['add'] } as Handlers;
    await run(free, async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await deploy(world, renamed);
      await world.sleep(2_000);
      await expect(totalAt(world, 'c')).rejects.toMatchObject({
        code: 'TROUPE_STATE_DIFFERS',
        message: expect.stringMatching(/no handler "add".* Start it with the code that made the call/),
      });
      await deploy(world, free, 'c');
      await deploy(world, renamed, 'c');
      expect(await settledTotals(world, 'abc')).toEqual([100, 100, 100]);
    });
  });
});
