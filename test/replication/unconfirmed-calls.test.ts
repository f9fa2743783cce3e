/** If no member has run all calls in time, the group gives their outcome under the code that made them, or an error. */
import { currentDisk } from '@troupe/service-kit';
import { registerClass } from 'troupe';
import { durableCausal, durableFifo } from 'troupe/broadcast';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { repetitions } from '../repetitions.ts';
import { healthOf, problemsOf, type World } from '../services/fixtures/simulated.ts';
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

const PARTITION = 20_000;
const DIFFERS = 'TROUPE_STATE_DIFFERS';
const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const withBonus = (on: Handlers): Handlers => ({ ...on, bonus: (state, amount) => (state.total += amount) });

/** Reading its value fills a cache, which is stored. */
class Book {
  amounts: number[] = [];
  cache: number | null = null;
  valueOf(): number {
    return (this.cache ??= this.amounts.reduce((sum, amount) => sum + amount, 0));
  }
}
registerClass('test.Book', Book, {
  encode: (book) => ({ ...book }),
  decode: (data) => Object.assign(new Book(), data),
});

/** Resolves with the total, or with the code of the error. */
const outcomeAt = (world: World, member: string): Promise<number | string> =>
  world
    .call(member, ({ handle, error }) => (error ? Promise.reject(error) : handle.ask.total(undefined, { member })))
    .then(Number, (error) => error.code);

/** Cuts off one side, runs the work, and stops all members before the partition ends. */
async function apart(world: World, side: string, members: string, work: () => Promise<unknown>, kills = '') {
  await world.sleep(500);
  const end = world.now + PARTITION;
  world.partition([...side], PARTITION);
  await work();
  await world.sleep(500);
  for (const name of kills) world.kill(name);
  await Promise.all([...members].map((name) => world.status(name) === 'up' && world.stop(name)));
  expect(world.now).toBeLessThan(end);
  await world.sleep(end - world.now);
}

describe.each([
  ['causal', durableCausal],
  ['FIFO', durableFifo],
])('a %s table', (_, broadcast) => {
  const group = (members: string) => groupOn(broadcast, members);
  const addOnBothSides = (world: World) =>
    apart(world, 'c', 'abc', () => Promise.all([add(world, 'a', 100), add(world, 'c', 100)]));

  const CHANGES = [
    [free, free, false],
    [free, rebuilt, false],
    [free, edited, true],
    [withFee(0), withFee(10), true],
  ] as const;

  it.each(upTo(repetitions(32)))('keeps the past or rejects calls after a partition (seed %i)', async (seed) => {
    const [before, after, isEdit] = CHANGES[seed % 4] as (typeof CHANGES)[number];
    const [old, next] = [withBonus(before), withBonus(after)];
    const members = 'abcde'.slice(0, 2 + ((seed >> 2) % 4));
    const { run, deploy, main } = groupOn(broadcast, members, 'x'.repeat(seed % 7 === 3 ? 600_000 : 0));
    async function scenario(world: World): Promise<void> {
      const anyMember = (): string => members[world.choose('member', members.length)] as string;
      let total = 0;
      async function write(most: number): Promise<void> {
        for (let left = world.choose('calls', most); left > 0; left--, total += 1_000) {
          const [member, handler] = [anyMember(), world.choose('handler', 3) === 0 ? 'bonus' : 'add'];
          await world.call(member, ({ handle }) => handle.ask[handler](1_000, { member }));
        }
      }
      await write(4);
      if (world.choose('restart', 2) === 0) await deploy(world, old);
      await Promise.all([...members].map((member) => totalAt(world, member)));
      const side = members.slice(0, 1 + world.choose('side', members.length - 1));
      const isKilled = !isEdit && world.choose('kill', 2) === 0;
      await apart(world, side, members, () => write(8), isKilled ? anyMember() + anyMember() : '');

      const outcomes = new Set<number | string>();
      const end = world.now + 12_000;
      async function startAndRead(member: string): Promise<void> {
        await world.sleep(world.choose('late', 2) * world.choose('delay', 6_000));
        await world.upgrade(member, main(next));
        await world.whenUp(member);
        for (; world.now < end; await world.sleep(1 + world.choose('pause', 300)))
          outcomes.add(await outcomeAt(world, member));
      }
      await Promise.all([...members].map(startAndRead));
      expect([...outcomes].filter((outcome) => typeof outcome === 'number' && outcome % 1_000 !== 0)).toEqual([]);
      if (!isEdit) expect(outcomes).not.toContain(DIFFERS);
      if (outcomes.has(DIFFERS)) {
        await deploy(world, old);
        expect(await settledTotals(world, members)).toEqual([...members].map(() => total));
        await deploy(world, next);
      }
      await add(world, anyMember(), 100);
      expect(await settledTotals(world, members)).toEqual([...members].map(() => total + (isEdit ? 90 : 100)));
    }
    await run(old, scenario, seed);
  });

  it('names the cause in errors and in health, and continues when the program accepts the outcome', async () => {
    const { run, deploy } = group('abc');
    await run(withFee(0), async (world) => {
      await addOnBothSides(world);
      await deploy(world, withFee(10));
      await world.sleep(2_000);
      for (const member of 'abc') {
        const message = expect.stringContaining('Start every member with the previous code');
        await expect(add(world, member, 1_000)).rejects.toMatchObject({ code: DIFFERS, message });
        expect(problemsOf(await healthOf(world, member))).toContainEqual(expect.objectContaining({ reason: message }));
      }
      await deploy(world, withFee(10), 'b', { replayLog: true });
      expect(await settledTotals(world, 'abc')).toEqual([190, 190, 190]);
      await deploy(world, withFee(10));
      expect(await settledTotals(world, 'abc')).toEqual([190, 190, 190]);
    });
  });

  it('is restored by the previous code after a power loss', async () => {
    const { run, deploy } = group('abc');
    await run(free, async (world) => {
      await addOnBothSides(world);
      await deploy(world, edited);
      await world.sleep(2_000);
      for (const name of 'abc') world.kill(name, { powerLoss: true });
      await deploy(world, edited);
      for (const name of 'cab') expect([200, DIFFERS]).toContain(await outcomeAt(world, name));
      await deploy(world, free);
      expect(await settledTotals(world, 'abc')).toEqual([200, 200, 200]);
    });
  });

  it('tells a second edit from none, while a member stays down', async () => {
    const { run, deploy } = group('abcd');
    await run(withFee(0), async (world) => {
      await world.stop('d');
      await add(world, 'a', 100);
      await deploy(world, withFee(10), 'abc');
      await add(world, 'a', 100);
      await world.sleep(2_000);
      await addOnBothSides(world);
      await deploy(world, withFee(10), 'abc');
      await world.sleep(6_000);
      for (const member of 'abc') expect(await totalAt(world, member)).toBe(370);
      await addOnBothSides(world);
      await deploy(world, withFee(20), 'abc');
      await world.sleep(6_000);
      for (const member of 'abc') expect(await outcomeAt(world, member)).toBe(DIFFERS);
      await deploy(world, withFee(10), 'abc');
      await world.sleep(6_000);
      for (const member of 'abc') expect(await totalAt(world, member)).toBe(550);
    });
  });

  it('finds a second edit that follows the first call under the first', async () => {
    const { run, deploy } = group('abc');
    await run(withFee(0), async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await deploy(world, withFee(10));
      expect(await settledTotals(world, 'abc')).toEqual([100, 100, 100]);
      await apart(world, 'c', 'abc', async () => {
        await add(world, 'c', 100);
        await world.stop('c');
        await add(world, 'a', 100);
      });
      await deploy(world, withFee(20));
      await world.sleep(6_000);
      for (const member of 'abc') expect([280, DIFFERS]).toContain(await outcomeAt(world, member));
      await deploy(world, withFee(10));
      expect(await settledTotals(world, 'abc')).toEqual([280, 280, 280]);
    });
  });

  it.each([
    ['other source text', free, edited, undefined],
    ['another constant', withFee(0), withFee(10), { replayLog: true }],
  ])('is restored by the previous code after a write under %s', async (_, before, after, storage) => {
    const { run, deploy } = group('abc');
    await run(before, async (world) => {
      await addOnBothSides(world);
      await deploy(world, after, 'ab');
      await world.sleep(1_000);
      await add(world, 'a', 1_010);
      await deploy(world, after, 'c');
      await world.sleep(6_000);
      for (const member of 'abc') expect([1_200, DIFFERS]).toContain(await outcomeAt(world, member));
      for (const member of 'abc') await world.stop(member);
      await Promise.all([deploy(world, before, 'a', storage), deploy(world, before, 'bc')]);
      expect(await settledTotals(world, 'abc')).toEqual([1_200, 1_200, 1_200]);
      await deploy(world, after);
      expect(await settledTotals(world, 'abc')).toEqual([1_200, 1_200, 1_200]);
    });
  });

  it.each([0, 600_000])('does not take a cache for an edit, with %i bytes of padding', async (bytes) => {
    const { run, deploy } = groupOn(broadcast, 'abc', () => ({ padding: 'x'.repeat(bytes), total: new Book() }));
    const on: Handlers = {
      add({ total: book }, amount) {
        book.amounts.push(amount);
        book.cache = null;
      },
    };
    await run(on, async (world) => {
      await apart(world, 'c', 'abc', async () => {
        for (const member of 'ac') await add(world, member, 100);
        for (const member of 'abc') expect(await totalAt(world, member)).toBe(100);
      });
      for (const members of ['ab', 'abc', 'abc']) await deploy(world, on, members);
      expect(await settledTotals(world, 'abc')).toEqual([200, 200, 200]);
    });
  });

  it.each([
    ['rebuilt code continues', rebuilt, undefined, 200],
    ['one member accepts an edit for all', edited, { replayLog: true }, 190],
  ])('while a member stays down, %s', async (_, after, storage, total) => {
    const { run, deploy } = group('abcd');
    const withOwnBonus = { ...after, bonus: after['add'] as Handlers[string] };
    await run(withBonus(free), async (world) => {
      world.kill('d');
      await apart(world, 'c', 'abc', async () => {
        await add(world, 'a', 100);
        await world.call('c', ({ handle }) => handle.ask.bonus(100, { member: 'c' }));
      });
      await Promise.all([deploy(world, withOwnBonus, 'a', storage), deploy(world, withOwnBonus, 'bc')]);
      await world.sleep(8_000);
      for (const member of 'abc') expect(await outcomeAt(world, member)).toBe(total);
    });
  });

  it('does not answer from calls of other code while the member that ran them is down', async () => {
    const { run, deploy, main } = group('abc');
    await run(free, async (world) => {
      await world.stop('b');
      await world.stop('c');
      await add(world, 'a', 100);
      // The source replays its call first, and dies as soon as that has reached another member.
      let runs = 0;
      const fatal: Handlers[string] = (state, amount) => {
        if (++runs === 2) void world.sleep(0).then(() => world.status('a') === 'up' && world.kill('a'));
        return (state.total += amount - 10);
      };
      await world.stop('a');
      await deploy(world, { add: fatal }, 'bc');
      await world.upgrade('a', main({ add: fatal })).catch(() => {});
      await world.sleep(5_000);
      for (const member of 'bc') expect(await outcomeAt(world, member)).toBe(DIFFERS);
      await world.start('a');
      expect(await settledTotals(world, 'abc')).toEqual([100, 100, 100]);
    });
  });

  it('rebuilds a member from members that have kept their logs', async () => {
    const { run, deploy, main } = group('abc');
    await run(withFee(0), async (world) => {
      await world.stop('c');
      await add(world, 'a', 100);
      await add(world, 'b', 100);
      await deploy(world, withFee(10), 'ab');
      await world.upgrade('c', async (setup) => {
        await currentDisk().remove('/data/c');
        return await main(withFee(10), { join: true })(setup);
      });
      expect(await totalAt(world, 'c')).toBe(200);
      expect(await settledTotals(world, 'abc')).toEqual([200, 200, 200]);
    });
  });

  it('catches up with a full log', async () => {
    const { run, deploy } = groupOn(broadcast, 'abc', '', { logEntriesMax: 64 });
    await run(free, async (world) => {
      await world.stop('c');
      let total = 0;
      while ((await add(world, 'a', 100).catch(() => 0)) > 0) total += 100;
      await deploy(world, edited);
      expect(await settledTotals(world, 'abc')).toEqual([total, total, total]);
      for (let call = 0; call < 100; call++, await world.sleep(20)) await add(world, 'c', 11);
      expect(await settledTotals(world, 'abc')).toEqual([total + 100, total + 100, total + 100]);
    });
  });
});
