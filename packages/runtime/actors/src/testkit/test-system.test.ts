import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from './index.ts';

interface Listener {
  rang(times: number): void;
}

const Alarm = defineActor(import.meta, 'Alarm', {
  init: (listener: Ref<Listener>) => ({ listener, times: 0 }),
  on: {
    set(_state, delay: number, ctx) {
      ctx.after(delay, 'ring');
    },
    repeat(_state, period: number, ctx) {
      ctx.every(period, 'ring');
    },
    ring(state) {
      state.listener.tell.rang(++state.times);
    },
    async nap(_state, delay: number, ctx) {
      await ctx.sleep(delay);
      return ctx.now();
    },
    stuck: () => new Promise<never>(() => {}),
    draw: (_state, _none: undefined, ctx) => [ctx.random(), ctx.choose('die', 6)],
  },
});

const ListenerActor = defineActor(import.meta, 'Listener', {
  init: () => ({}),
  on: {
    rang(_state, _times: number) {},
    askRequest: (_state, text: string) => text.length,
    async *counted(_state, n: number) {
      yield n;
    },
  },
});

const Pacing = defineActor(import.meta, 'Pacing', {
  init: () => ({}),
  on: {
    async ring(_state, { to, times }: { to: Ref<Listener>; times: number }) {
      for (let n = 0; n < times; n++) {
        await to.room();
        to.tell.rang(n);
      }
      return times;
    },
  },
});

describe('a system under virtual time', () => {
  it('rejects a string as the time to advance by', async () => {
    await using system = testSystem();
    const before = system.now;
    await expect(system.advance('5' as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    expect(system.now).toBe(before);
  });

  it('never moves its clock backwards during concurrent advances', async () => {
    await using system = testSystem();
    const alarm = await system.spawn(Alarm, (await system.probe(ListenerActor)).ref);
    const start = system.now;
    const naps = Promise.all([alarm.ask.nap(500), alarm.ask.nap(500)]);
    await Promise.all([system.advance(2_000), system.advance(10)]);
    expect((await naps).map((end) => end - start)).toEqual([500, 1_000]);
  });

  it('stops at the last timer when advanced by Infinity', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref);
    const start = system.now;
    alarm.tell.set(500);
    await probe.expect('rang', 1, { within: Number.POSITIVE_INFINITY });
    await probe.expectNone({ within: Number.POSITIVE_INFINITY });
    expect(system.now - start).toBe(500);
    alarm.tell.stuck();
    await system.settle();
    await system.close({ discard: true });
    expect(system.now - start).toBe(5_500);
  });

  it('fires timers on time, and only when the clock is advanced', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref);
    alarm.tell.set(100);
    await system.advance(99);
    await probe.expectNone();
    await system.advance(1);
    await probe.expect('rang', 1);
  });

  it('supports the clock and trace options', async () => {
    await using system = testSystem({ clock: { kind: 'hybrid' }, trace: { limit: 16 } });
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref);
    alarm.tell.set(100);
    await system.advance(100);
    await probe.expect('rang', 1);
    const { clock, events } = system.trace();
    expect(clock).toBe('hybrid');
    // The events have virtual times.
    const rings = events.filter(({ text }) => text === 'ring').map(({ kind, at }) => `${kind} at ${at}`);
    expect(rings).toEqual(['timer', 'send', 'begin', 'end'].map((kind) => `${kind} at ${system.now}`));
    expect(() => testSystem({ clock: 'sundial' as never })).toThrow('Expected clock to be one of');
  });

  it('fires the timers of different actors in order, each at its due time', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const [early, late] = [await system.spawn(Alarm, probe.ref), await system.spawn(Alarm, probe.ref)];
    late.tell.set(50);
    late.tell.repeat(40);
    early.tell.set(10);
    await system.advance(100);
    expect(probe.messages.map((message) => [message.sender === late, message.payload])).toEqual([
      [false, 1],
      [true, 1],
      [true, 2],
      [true, 3],
    ]);
  });

  it('answers asks without advancing the clock, and ends sleeps when it advances', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref);
    const start = system.now;
    const nap = alarm.ask.nap(3_000);
    await system.advance(3_000);
    expect(await nap).toBe(start + 3_000);
    expect(system.now).toBe(start + 3_000);
  });

  it('produces the same random numbers from the same seed', async () => {
    const draws = async (seed: number) => {
      await using system = testSystem({ seed });
      const probe = await system.probe(ListenerActor);
      const alarm = await system.spawn(Alarm, probe.ref);
      return [await alarm.ask.draw(), await alarm.ask.draw()];
    };
    expect(await draws(7)).toEqual(await draws(7));
    expect(await draws(7)).not.toEqual(await draws(8));
  });

  it('stops despite a hung handler, by advancing past the shutdown time', async () => {
    const system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref, { shutdown: 60_000 });
    const answer = alarm.ask.stuck(undefined, { timeout: 1e9 });
    await system.settle();
    const failure = expect(answer).rejects.toMatchObject({ code: 'TROUPE_ASK_LOST' });
    await system[Symbol.asyncDispose]();
    await failure;
  });

  it('throws on dispose if a hung handler has an infinite shutdown time', async () => {
    const system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref, { shutdown: 'infinity' });
    alarm.tell.stuck();
    await system.settle();
    await expect(system[Symbol.asyncDispose]()).rejects.toMatchObject({ code: 'TROUPE_TEST_RESTLESS' });
  });

  it('throws if actors never become idle', async () => {
    const system = testSystem();
    const forever = await system.spawn(Forever);
    forever.tell.again();
    await expect(system.settle()).rejects.toMatchObject({ code: 'TROUPE_TEST_RESTLESS' });
    await expect(system.stop(forever)).rejects.toMatchObject({ code: 'TROUPE_MESSAGES_DISCARDED' });
    await system[Symbol.asyncDispose]();
  });

  it('throws if zero-delay timers keep the clock from advancing', async () => {
    await using system = testSystem();
    (await system.spawn(Forever, undefined, { shutdown: 'kill' })).tell.poll();
    await expect(system.advance(1)).rejects.toMatchObject({ code: 'TROUPE_TEST_RESTLESS' });
  });

  it('becomes idle when an actor awaits room in a small mailbox many times', async () => {
    await using system = testSystem();
    const to = await system.spawn(ListenerActor, undefined, { mailbox: { capacity: 4 } });
    const rung = (await system.spawn(Pacing)).ask.ring({ to, times: 2_000 });
    await system.settle();
    expect(await rung).toBe(2_000);
  });

  it('captures its log', async () => {
    await using system = testSystem();
    const talker = await system.spawn(Talker);
    await talker.ask.say('hello');
    expect(system.logs).toEqual([
      { level: 'info', fields: { actor: expect.stringContaining('Talker'), n: 1 }, text: 'hello' },
    ]);
  });

  it('rejects a negative advance and a seed that is not an integer', async () => {
    await using system = testSystem();
    await expect(system.advance(-1)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    expect(() => testSystem({ seed: 0.5 })).toThrow(expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }));
  });
});

const Forever = defineActor(import.meta, 'Forever', {
  init: () => ({}),
  on: {
    again(_state, _none: undefined, ctx) {
      ctx.self.tell.again();
    },
    async poll(_state, _none: undefined, ctx) {
      for (;;) await ctx.sleep(0);
    },
  },
});

const Talker = defineActor(import.meta, 'Talker', {
  init: () => ({}),
  on: {
    say(_state, text: string, ctx) {
      ctx.log.info({ n: 1 }, text);
    },
  },
});

describe('a probe', () => {
  const unmet = { code: 'TROUPE_PROBE_UNMET' };

  it('answers more asks than an ordinary stash can hold', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    for (let n = 0; n < 10_100; n++) {
      const answer = probe.ref.ask.askRequest('?');
      (await probe.expect('askRequest')).reply(n);
      expect(await answer).toBe(n);
    }
  });

  it('compares Temporal values by their contents, and refs by their actors', async () => {
    await using system = testSystem();
    const [probe, other] = [await system.probe(ListenerActor), await system.probe(ListenerActor)];
    const payload = (day: string, ref = probe.ref) => ({ due: Temporal.PlainDate.from(day), ref }) as never;
    const matches = (expected: never) => {
      probe.ref.tell.rang(payload('2030-01-01'));
      return probe.expect('rang', expected);
    };
    await matches(payload('2030-01-01'));
    await expect(matches(payload('2030-01-02'))).rejects.toMatchObject(unmet);
    await expect(matches(payload('2030-01-01', other.ref))).rejects.toMatchObject(unmet);
  });

  it('matches messages in order by kind, value and predicate', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    for (const n of [1, 2, 3]) probe.ref.tell.rang(n);
    await probe.expect('rang');
    await probe.expect('rang', 2);
    await probe.expect('rang', (n) => n > 2);
    await probe.expectNone();
  });

  it('fails an unmet expectation and shows the message it received', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    probe.ref.tell.rang(1);
    await expect(probe.expect('rang', 2)).rejects.toMatchObject({
      ...unmet,
      message: expect.stringContaining("'rang' with 1"),
    });
    await expect(probe.expect('rang')).rejects.toMatchObject({
      ...unmet,
      message: expect.stringContaining('no message'),
    });
    probe.ref.tell.rang(4);
    await expect(probe.expectNone()).rejects.toMatchObject(unmet);
  });

  it('shows differences that JSON would hide', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    probe.ref.tell.rang(new Map([['a', 1n]]) as never);
    await expect(probe.expect('rang', new Map([['a', 2n]]) as never)).rejects.toThrow(/'a' => 2n.*'a' => 1n/);
  });

  it('discards earlier messages when it fishes for one', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    for (const n of [1, 2, 3]) probe.ref.tell.rang(n);
    expect((await probe.fish('rang', 2)).payload).toBe(2);
    await probe.expect('rang', 3);
    await expect(probe.fish('rang', 9)).rejects.toMatchObject(unmet);
  });

  it('stops fishing after the time limit, however many other messages arrive', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    (await system.spawn(Alarm, probe.ref)).tell.repeat(50);
    await expect(probe.fish('rang', 9, { within: 100 })).rejects.toMatchObject(unmet);
  });

  it('rejects an invalid time limit before it advances the clock', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    (await system.spawn(Alarm, probe.ref)).tell.set(500);
    for (const within of [Number.NaN, '5' as never, -1])
      await expect(probe.expect('rang', 1, { within })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  });

  it('advances the clock only as far as within allows', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const alarm = await system.spawn(Alarm, probe.ref);
    alarm.tell.set(500);
    await expect(probe.expect('rang')).rejects.toMatchObject({
      ...unmet,
      message: expect.stringContaining('due in 500 ms'),
    });
    await probe.expect('rang', 1, { within: 500 });
    alarm.tell.set(500);
    await expect(probe.expectNone({ within: 500 })).rejects.toMatchObject(unmet);
    alarm.tell.set(500);
    // If a message did arrive, the error must not suggest waiting longer.
    await expect(probe.expectNone()).rejects.toMatchObject({
      ...unmet,
      message: expect.not.stringContaining('due in'),
    });
  });

  it('answers asks when the test replies, and accepts other messages meanwhile', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const [first, second] = [probe.ref.ask.askRequest('one'), probe.ref.ask.askRequest('three')];
    probe.ref.tell.rang(1);
    const one = await probe.expect('askRequest', 'one');
    const three = await probe.expect('askRequest', 'three');
    const rang = await probe.expect('rang');
    expect([one.isAsk, rang.isAsk]).toEqual([true, false]);
    three.reply(5);
    one.fail(new Error('no idea'));
    expect(await second).toBe(5);
    await expect(first).rejects.toThrow('no idea');
    expect(() => rang.reply(undefined)).toThrow(expect.objectContaining(unmet));
  });

  it('records that a stream was opened, and returns an empty stream', async () => {
    await using system = testSystem();
    const probe = await system.probe(ListenerActor);
    const items: number[] = [];
    for await (const item of probe.ref.stream.counted(3)) items.push(item);
    expect(items).toEqual([]);
    await probe.expect('counted', 3);
  });
});
