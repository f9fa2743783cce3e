/** Tests reminders under virtual time. */

import { type CronSchedule, defineEntity, type ReminderOptions } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start } from './fixtures/kit.ts';

/** The test kit's wall clock starts here. */
const EPOCH = Date.UTC(2024, 0, 1);
const calls = { attempts: [] as number[], failures: 0, running: 0, runningMax: 0 };

const Alarm = defineEntity(import.meta, 'Alarm', {
  init: () => ({ rings: [] as [at: number, payload: unknown][] }),
  idle: 500,
  readOnly: ['rings'],
  on: {
    set: (_state, [kind, delay, options]: [string, number | CronSchedule, ReminderOptions?], ctx) =>
      ctx.remind(kind, delay, options),
    setAndFail(_state, delay: number, ctx) {
      ctx.remind('ring', delay);
      throw new Error('failed');
    },
    cancel: (_state, name: string, ctx) => ctx.cancelReminder(name),
    erase: (_state, _none: undefined, ctx) => ctx.erase(),
    ring: (state, payload: unknown, ctx) => void state.rings.push([ctx.now() - EPOCH, payload]),
    flaky(state, _none: undefined, ctx) {
      state.rings.push([ctx.now() - EPOCH, `attempt ${ctx.reminder?.attempt}`]);
      if (calls.attempts.push(ctx.now() - EPOCH) <= calls.failures) throw new Error('not yet');
    },
    async slow(state, _none: undefined, ctx) {
      calls.runningMax = Math.max(calls.runningMax, ++calls.running);
      await ctx.sleep(10);
      calls.running--;
      state.rings.push([0, 'slow']);
    },
    stall: (_state, _none: undefined, ctx) => ctx.sleep(30_000),
    list: (_state, _none: undefined, ctx) => ctx.reminders(),
    rings: (state) => state.rings,
  },
});

const Volatile = defineEntity(import.meta, 'Volatile', {
  init: () => ({}),
  durable: false,
  on: { set: (_state, _none: undefined, ctx) => ctx.remind('set', 1) },
});

async function alarm(options?: Parameters<typeof start>[1]) {
  const kit = await start([Alarm, Volatile], options);
  return { ...kit, ref: kit.system.entity(Alarm, 'a') };
}

it('wakes a passivated entity on time, once', async () => {
  const { system, ref, active } = await alarm();
  await ref.ask.set(['ring', 86_400_000, { payload: { n: 1 } }]);
  await system.advance(86_399_999);
  expect(await active()).toBe(0);
  await system.advance(1);
  expect(await active()).toBe(1);
  await system.advance(Number.POSITIVE_INFINITY);
  expect(await ref.ask.rings()).toEqual([[86_400_000, { n: 1 }]]);
});

it('replaces, cancels and orders reminders by name, and repeats a periodic one', async () => {
  const { system, ref } = await alarm();
  const set = (name: string, delay: number, more = {}) =>
    ref.ask.set(['ring', delay, { name, payload: name, ...more }]);
  await Promise.all([set('a', 50), set('b', 200), set('c', 300), set('a', 250), set('tick', 100, { every: 300 })]);
  expect([await ref.ask.cancel('c'), await ref.ask.cancel('c')]).toEqual([true, false]);
  await system.advance(800);
  await ref.ask.cancel('tick');
  await system.advance(10_000);
  expect((await ref.ask.rings()).join(' ')).toBe('100,tick 200,b 250,a 400,tick 700,tick');
});

it('keeps no reminder of a handler that threw, or of an erased entity', async () => {
  const { system, ref } = await alarm();
  await ref.ask.set(['ring', 100, { name: 'erased' }]);
  await ref.ask.erase();
  await expect(ref.ask.setAndFail(100)).rejects.toThrow('failed');
  await system.advance(10_000);
  expect(await ref.ask.rings()).toEqual([]);
});

it('retries a reminder whose handler throws, with backoff', async () => {
  const { system, ref } = await alarm();
  Object.assign(calls, { attempts: [], failures: 3 });
  await ref.ask.set(['flaky', 100]);
  await system.advance(60_000);
  expect([calls.attempts, await ref.ask.rings()]).toEqual([[100, 1_100, 3_100, 7_100], [[7_100, 'attempt 4']]]);
});

it('fires a reminder once although the store is down when it is due', async () => {
  const { system, disk, ref } = await alarm();
  await ref.ask.set(['ring', 100]);
  disk.isDown = true;
  disk.nextSave = () => Promise.reject(new Error('disk full'));
  await system.advance(5_000);
  disk.isDown = false;
  await system.advance(60_000);
  expect([disk.saves.length, (await ref.ask.rings()).length]).toEqual([3, 1]);
});

it('keeps a reminder across a restart, and coalesces the periods that were missed', async () => {
  const first = await alarm();
  await first.ref.ask.set(['ring', 1_000, { every: 1_000, payload: 'tick' }]);
  await first.ref.ask.set(['ring', 2_000, { name: 'once', payload: 'once' }]);
  await first.stop();
  const { system, ref } = await alarm({ disk: first.disk, startAt: 100_500 });
  await system.advance(1_000);
  expect((await ref.ask.rings()).join(' ')).toBe('100500,tick 100500,once 101000,tick');
});

it('wakes a bounded number of entities concurrently after downtime, and all of them', async () => {
  const keys = Array.from({ length: 300 }, (_, index) => `${index}`);
  const first = await alarm();
  await Promise.all(keys.map((key) => first.system.entity(Alarm, key).ask.set(['slow', 1_000])));
  await first.stop();
  const { system } = await alarm({ disk: first.disk, startAt: 100_000 });
  await system.advance(1_000);
  const rings = await Promise.all(keys.map((key) => system.entity(Alarm, key).ask.rings()));
  expect([calls.runningMax, new Set(rings.map(({ length }) => length))]).toEqual([64, new Set([1])]);
});

it('keeps the schedule of a periodic reminder after a retry', async () => {
  const { system, ref } = await alarm();
  Object.assign(calls, { attempts: [], failures: 2 });
  await ref.ask.set(['flaky', 10_000, { every: 10_000 }]);
  await system.advance(35_000);
  expect((await ref.ask.rings()).join(' ')).toBe('13000,attempt 3 20000,attempt 1 30000,attempt 1');
});

it('follows a cron expression across a change to summer time, and lists it', async () => {
  const { system, ref } = await alarm({ startAt: Date.UTC(2024, 2, 30) - EPOCH });
  const schedule = { cron: '0 9 * * *', timeZone: 'Europe/Berlin' };
  await ref.ask.set(['ring', schedule, { payload: 1 }]);
  await system.advance(2 * 86_400_000);
  expect((await ref.ask.rings()).map(([at]) => at + EPOCH)).toEqual([
    Date.UTC(2024, 2, 30, 8),
    Date.UTC(2024, 2, 31, 7),
  ]);
  const dueAt = Date.UTC(2024, 3, 1, 7);
  expect(await ref.ask.list()).toEqual([
    { name: 'ring', kind: 'ring', payload: 1, dueAt, scheduledAt: dueAt, attempt: 1, ...schedule },
  ]);
});

const EVERY_MINUTE: [CronSchedule | number, ReminderOptions][] = [
  [{ cron: '* * * * *' }, {}],
  [60_000, { every: 60_000 }],
];

it.each(EVERY_MINUTE)('fires the schedule %j that each activation declares again', async (when, options) => {
  const Digest = defineEntity(import.meta, 'Digest', {
    init: () => ({ sent: 0 }),
    idle: 500,
    hooks: { activated: (_state, ctx) => ctx.remind('send', when, options) },
    on: { send: (state) => void state.sent++, sent: (state) => state.sent },
  });
  const { system } = await start([Digest]);
  await system.entity(Digest, 'a').ask.sent();
  await system.advance(330_000);
  expect(await system.entity(Digest, 'a').ask.sent()).toBe(5);
});

it.each(EVERY_MINUTE)('retries the schedule %j no later than its next time', async (when, options) => {
  const { system, ref } = await alarm();
  Object.assign(calls, { attempts: [], failures: 9 });
  await ref.ask.set(['flaky', when, options]);
  await system.advance(400_000);
  expect(calls.attempts.map((at) => at / 1_000)).toEqual([60, 61, 63, 67, 75, 91, 120, 180, 240, 300, 360]);
});

it('fires on time beside slow reminders', async () => {
  const { system, ref } = await alarm();
  await Promise.all(Array.from({ length: 200 }, (_, key) => system.entity(Alarm, `${key}`).ask.set(['stall', 0])));
  await ref.ask.set(['ring', 1_000]);
  await system.advance(1_000);
  expect(await ref.ask.rings()).toEqual([[1_000, undefined]]);
});

it('saves the attempt of a reminder that a crash may have interrupted, and backs off', async () => {
  const { ref, disk, system } = await alarm();
  await ref.ask.set(['stall', 0]);
  await system.advance(100);
  // A system that is left alone has crashed, as far as its successor can tell.
  const second = await alarm({ disk, startAt: 10_000 });
  await second.system.advance(100);
  const third = await alarm({ disk, startAt: 11_000 });
  expect(await third.ref.ask.list()).toMatchObject([{ attempt: 2, dueAt: EPOCH + 15_000, scheduledAt: EPOCH }]);
});

it('backs off the reminders of a definition that is not listed, and fires them when it returns', async () => {
  const first = await alarm();
  await first.ref.ask.set(['ring', 100]);
  await first.stop();
  const { disk } = first;
  const without = await start([Volatile], { disk });
  await without.system.advance(600_000);
  expect([disk.saves.length < 30, without.system.logs.length]).toEqual([true, 3]);
  await without.stop();
  const { system, ref } = await alarm({ disk, startAt: 600_000 });
  await system.advance(600_000);
  expect(await ref.ask.rings()).toHaveLength(1);
});

it('rejects an invalid reminder', async () => {
  const { system, ref, disk } = await alarm();
  const invalid: Parameters<typeof ref.ask.set>[0][] = [
    ['missing', 1],
    ['rings', 1],
    ['ring', Number.NaN],
    ['ring', 1, { every: 0 }],
    ['ring', { cron: 'often' }],
    ['ring', { cron: '0 0 30 2 *' }],
    ['ring', { cron: '* * * * *', timeZone: 'Mars/Olympus' }],
    ['ring', 1, { name: 'x'.repeat(129) }],
  ];
  for (const call of invalid) await expect(ref.ask.set(call)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  await expect(system.entity(Volatile, 'a').ask.set()).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  expect(disk.saves).toEqual([]);
});
