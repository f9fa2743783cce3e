/** An entity's publishes arrive as an actor's do, between threads and between processes. Time is virtual. */

import { memoryStore } from '@troupe/entity/extension';
import { createSystem, defineActor, defineTopic, type RefOf, type System } from 'troupe';
import { defineEntity, startEntities } from 'troupe/entity';
import { nats } from 'troupe/nats';
import { RandomChooser, type SimulatedProcess } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import { repetitions } from '../repetitions.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { start, watch } from './fixtures/kit.ts';

/** The overflow allowance of 8 MiB holds about 40 of these. */
const PADDING = 'x'.repeat(100_000);
/** It takes a megabyte of memory, but little time to simulate. */
const HEAVY = new Array(2 ** 17);
const LONG = { timeout: 600_000 };
const FOREVER = 3_600_000;

type Item = readonly [publisher: string, number: number, padding: unknown];
const ITEMS = defineTopic<Item>('items');
const OTHER = defineTopic<number>('other');
const UNLISTED = defineTopic<Item>('unlisted');

const Feed = defineEntity(import.meta, 'Feed', {
  durable: false,
  init: () => ({ sent: 0, touches: 0 }),
  readOnly: ['heavyRead'],
  on: {
    burst(state, count: number, ctx) {
      for (let n = 0; n < count; n++) ctx.publish(ITEMS, [ctx.key, state.sent++, PADDING]);
    },
    heavy: (state, _none: undefined, ctx) => ctx.publish(ITEMS, [ctx.key, state.sent++, HEAVY]),
    /** Leaves the subscriber's node time to report its backlog during a burst. */
    paced: (state, _none: undefined, ctx) =>
      ctx.sleep(10).then(() => ctx.publish(ITEMS, [ctx.key, state.sent++, HEAVY])),
    nap: (_state, delay: number, ctx) => ctx.sleep(delay),
    tiny: (state, _none: undefined, ctx) => ctx.publish(ITEMS, [ctx.key, state.sent++, '']),
    heavyRead: (_state, number: number, ctx) => ctx.publish(ITEMS, [ctx.key, number, HEAVY]),
    relay: (_state, key: string, ctx): Promise<number> => ctx.entity(Feed, key).ask.touch(undefined, LONG),
    other: (state, _none: undefined, ctx) => ctx.publish(OTHER, state.touches),
    fail(_state, _none: undefined, ctx) {
      ctx.publish(ITEMS, [ctx.key, -1, '']);
      throw new RangeError('failed');
    },
    unsendable(state, [isListed, isLarge]: [boolean, boolean], ctx) {
      state.touches++;
      ctx.publish(isListed ? ITEMS : UNLISTED, [ctx.key, -1, isLarge ? 'x'.repeat(2 ** 24) : new SharedArrayBuffer(4)]);
    },
    touch: (state) => ++state.touches,
    sent: (state) => state.sent,
    where: (_state, _none: undefined, ctx) => ctx.node,
  },
});

const SavedFeed = defineEntity(import.meta, 'SavedFeed', {
  init: () => ({ sent: 0 }),
  on: {
    burst(state, count: number, ctx) {
      for (let n = 0; n < count; n++) ctx.publish(ITEMS, [ctx.key, state.sent++, PADDING]);
    },
    heavy: (state, _none: undefined, ctx) => ctx.publish(ITEMS, [ctx.key, state.sent++, HEAVY]),
    quote: (state, text: string, ctx) => ctx.publish(ITEMS, [ctx.key, state.sent++, text]),
    sent: (state) => state.sent,
  },
});

const ActorFeed = defineActor(import.meta, 'ActorFeed', {
  init: (key: string) => ({ key, sent: 0 }),
  on: {
    burst(state, count: number, ctx) {
      for (let n = 0; n < count; n++) ctx.publish(ITEMS, [state.key, state.sent++, PADDING]);
    },
    heavy: (state, _none: undefined, ctx) => ctx.publish(ITEMS, [state.key, state.sent++, HEAVY]),
    touch: () => 0,
  },
});

const Relay = defineActor(import.meta, 'Relay', {
  init: () => ({}),
  on: {
    relay: (_state, key: string, ctx) => ctx.entity(Feed, key).ask.touch(undefined, LONG),
  },
});

const Producer = defineActor(import.meta, 'Producer', {
  init: () => ({}),
  on: {
    one: (_state, _none: undefined, ctx) => ctx.entity(Feed, 'x').tell.heavy(),
    async loop(_state, count: number, ctx) {
      const feed = ctx.entity(Feed, 'x');
      for (let n = 0; n < count; n++, await ctx.sleep(10)) await feed.room().then(() => feed.tell.heavy());
    },
  },
});

const Front = defineEntity(import.meta, 'Front', {
  init: () => ({}),
  durable: false,
  on: {
    tells: (_state, _none: undefined, ctx) => ctx.tell(Feed, 'x').heavy(),
    asks: (_state, _none: undefined, ctx) => ctx.entity(Feed, 'x').ask.heavy(),
    tiny: (_state, _none: undefined, ctx) => ctx.tell(Feed, 'x').tiny(),
  },
});

const SavedFront = defineEntity(import.meta, 'SavedFront', {
  init: () => ({}),
  on: {
    forwards: (_state, text: string, ctx) => ctx.tell(SavedFeed, 'x').quote(text),
  },
});

const Greeter = defineEntity(import.meta, 'Greeter', {
  durable: false,
  init: () => ({}),
  hooks: { activated: (_state, ctx) => ctx.publish(ITEMS, ['x', Number(ctx.key), HEAVY]) },
  on: { touch() {} },
});

interface Habits {
  /** How long it takes for each item. */
  readonly delay?: number;
  /** Whether it asks the publisher of each item, and how. */
  readonly asks?: 'entity' | 'actor' | 'through an actor' | 'through an entity' | undefined;
  /** Whether it tells the handler of 'x' that it takes items from, with the key 'y'. */
  readonly echoes?: boolean;
  /** Whether it awaits `room()` on the publisher of each item. */
  readonly awaitsRoom?: boolean;
  /** Whether it asks entity 'y' to publish an item for each item of 'x'. */
  readonly confirms?: boolean;
}

const Reader = defineActor(import.meta, 'Reader', {
  init: (habits: Habits) => ({ ...habits, taken: {} as Record<string, number[]> }),
  hooks: { started: (_state, ctx) => ctx.subscribe(ITEMS, 'take') },
  on: {
    async take({ taken, delay = 0, asks, awaitsRoom, confirms, echoes }, [key, number]: Item, ctx) {
      (taken[key] ??= []).push(number);
      if (delay > 0) await ctx.sleep(delay);
      if (awaitsRoom) await ctx.entity(Feed, key).room();
      if (echoes && key === 'x') ctx.entity(Feed, 'y').tell.heavy();
      if (confirms && key === 'x') await ctx.entity(Feed, 'y').ask.tiny();
      if (asks === 'entity') await ctx.entity(Feed, key).ask.touch(undefined, LONG);
      if (asks === 'through an entity') await ctx.entity(Feed, 'relay').ask.relay(key, LONG);
      if (asks === 'through an actor') await ((await ctx.find('relay'))[0] as RefOf<typeof Relay>).ask.relay(key, LONG);
      if (asks === 'actor') await (await ctx.whereis<RefOf<typeof ActorFeed>>(key))?.ask.touch(undefined, LONG);
    },
    flood(_state, touches: number, ctx) {
      for (let n = 0; n < 150; n++) ctx.entity(Feed, 'x').tell.heavy();
      for (let n = 0; n < touches; n++) ctx.entity(Feed, 'x').tell.touch();
    },
    stall: (_state, delay: number, ctx) => ctx.sleep(delay),
    taken: (state) => state.taken,
  },
});
type ReaderRef = RefOf<typeof Reader>;

const PLACES = ['a/main', 'b/main', 'b/n1', 'a/n1'] as const;
interface Cast extends Habits {
  readonly place: (typeof PLACES)[number];
  readonly capacity?: number;
}

interface Stage {
  readonly system: System;
  readonly sleep: (delay: number) => Promise<void>;
  readonly stopB: () => Promise<unknown>;
  readonly readers: readonly [ReaderRef, ...ReaderRef[]];
}

/** Runs a scenario in process `a`, whose node `host` runs the entities. */
async function run<T>(cast: readonly Cast[], scenario: (stage: Stage) => Promise<T>, host = 'n1'): Promise<T> {
  const storage = memoryStore();
  const main = async ({ name, sleep }: SimulatedProcess<unknown>) => {
    const role = name === 'a' ? 'host' : 'client';
    const cluster = nats({ servers: 'nats.invalid', name: 'test', process: name, role });
    const nodes = name === 'a' && host === 'main' ? 'inline' : ['n1'];
    const system = await createSystem({ nodes, definitions: [Reader, Relay, Producer, ITEMS, OTHER], cluster });
    await startEntities(system, { entities: [Feed, SavedFeed, Front, Greeter], storage });
    return { system, sleep };
  };
  let result: T | undefined;
  await simulateProcesses({ processes: replicas(['a', 'b'], main), livenessTicks: 600_000 }, async (world) => {
    await allUp(world);
    await world.sleep(3_000);
    for (const [id, { place, capacity = 4, ...habits }] of cast.entries()) {
      const [process, node] = place.split('/') as [string, string];
      const options = { node, mailbox: { capacity }, offer: `${id}`, shutdown: 'kill' } as const;
      await world.call(
        process,
        async ({ system }) => void (await (await system.spawn(Reader, habits, options)).ask.taken()),
      );
    }
    const stopB = () => world.call('b', ({ system }) => withLeftovers(system)[Symbol.asyncDispose](), LONG);
    result = await world.call(
      'a',
      async ({ system, sleep }) => {
        const readers = await Promise.all(cast.map(async (_, id) => (await system.find(`${id}`))[0]));
        expect(await system.entity(Feed, 'x').ask.where()).toContain(host);
        return await scenario({ system, sleep, stopB, readers: readers as never });
      },
      LONG,
    );
  });
  return result as T;
}

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const takenBy = (ref: ReaderRef) => ref.room().then(() => ref.ask.taken(undefined, LONG));
const outcomeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'done',
    (error) => error.code,
  );

it.each(upTo(repetitions(10)))('subscribers receive from an entity what an actor delivers, seed %i', async (seed) => {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('plan', n);
  const host = ['main', 'n1'][draw(2)];
  const plans = upTo(2).map(() => ({
    place: PLACES[draw(host === 'main' ? 3 : 4)] as Cast['place'],
    capacity: 4 + draw(24),
    delay: draw(3) * 5,
    isAsking: draw(2) === 0,
    stall: draw(3_000),
  }));
  const bursts = upTo(8).map(() => [draw(2) === 0 ? 'x' : 'y', 5 + draw(30), draw(3), draw(100)] as const);
  // These tells exceed the limit of the buffer.
  const flood = upTo(90 + draw(40)).map(() => (draw(4) === 0 ? 'y' : 'x'));
  const outcomeFor = (publisher: 'entity' | 'actor') =>
    run(
      plans.map(({ isAsking, stall: _, ...cast }) => ({ ...cast, asks: isAsking ? publisher : undefined })),
      async ({ system, sleep, readers }) => {
        const spawn = (name: string) => system.spawn(ActorFeed, name, { name, node: host as string });
        const actors = { x: await spawn('x'), y: await spawn('y'), z: await spawn('z') };
        const sendBurst =
          publisher === 'entity'
            ? (n: number) => system.entity(SavedFeed, 'z').send.burst(n)
            : (n: number) => actors.z.tell.burst(n);
        for (const [id, { stall }] of plans.entries()) readers[id]?.tell.stall(stall);
        for (const [key, count, mode, pause] of bursts) {
          const entity = system.entity(Feed, key);
          const feed = publisher === 'entity' ? entity : actors[key];
          if (mode === 0) await feed.ask.burst(count, LONG);
          else if (mode === 1) feed.tell.burst(count);
          else await sendBurst(count);
          if (publisher === 'entity') await entity.ask.fail().catch(() => {});
          await sleep(pause);
        }
        await Promise.all(readers.map((reader) => reader.room().then(() => reader.tell.stall(2_000))));
        for (const key of flood) (publisher === 'entity' ? system.entity(Feed, key) : actors[key]).tell.heavy();
        await sleep(120_000);
        return await Promise.all(readers.map(takenBy));
      },
      host,
    );
  const expected = await outcomeFor('actor');
  const total = bursts.reduce((sum, [, count]) => sum + count, flood.length);
  for (const taken of expected) expect(Object.values(taken).flat()).toHaveLength(total);
  expect(await outcomeFor('entity')).toEqual(expected);
});

it.each(['main', 'n1'])('a handler on %s fails for a value that cannot cross processes', async (host) => {
  const scenario = async ({ system, sleep, readers: [reader] }: Stage) => {
    const feed = system.entity(Feed, 'x');
    const outcomes = [];
    for (const isListed of [true, false])
      for (const isLarge of [true, false]) outcomes.push(await outcomeOf(feed.ask.unsendable([isListed, isLarge])));
    await feed.ask.burst(2);
    await sleep(500);
    return [outcomes, await feed.ask.touch(), await takenBy(reader)];
  };
  const outcomes = ['TROUPE_VALUE_REFUSED', 'TROUPE_VALUE_REFUSED', 'done', 'done'];
  expect(await run([{ place: 'b/n1' }], scenario, host)).toEqual([outcomes, 3, { x: [0, 1] }]);
});

describe.each([
  ['the same thread', 'a/n1'],
  ['another thread', 'a/main'],
  ['a thread of another process', 'b/n1'],
] as const)('a subscriber on %s', (_name, place) => {
  /** Publishes until the entity is rejected, and returns the number of payloads. */
  async function fill({ system }: Stage): Promise<number> {
    for (let sent = 0; sent < 200; sent++) {
      const outcome = await outcomeOf(system.entity(Feed, 'x').ask.heavy());
      if (outcome === 'done') continue;
      expect(outcome).toBe('TROUPE_MAILBOX_FULL');
      return sent;
    }
    throw new Error('The buffer has no limit.');
  }

  it('that is slow gets every item from a caller that retries', async () => {
    let retries = 0;
    const taken = await run([{ place, delay: 500 }], async ({ system, sleep, readers: [reader] }) => {
      for (let n = 0; n < 150; n++)
        for (; (await outcomeOf(system.entity(Feed, 'x').ask.heavy())) === 'TROUPE_MAILBOX_FULL'; retries++)
          await sleep(1_000);
      await sleep(100_000);
      return await takenBy(reader);
    });
    expect(taken).toEqual({ x: upTo(150) });
    expect(retries).toBeGreaterThan(0);
  });

  it('that is stuck fails the asks that publish, and delays the reliable messages that do', async () => {
    await run([{ place }], async (stage) => {
      const { system, sleep, readers } = stage;
      const feed = system.entity(Feed, 'x');
      readers[0].tell.stall(100_000);
      const sent = await fill(stage);
      expect([await feed.ask.sent(), await feed.ask.touch()]).toEqual([sent, 1]);
      await system.entity(Feed, 'y').ask.other();
      await system.entity(SavedFeed, 'z').send.heavy();
      await sleep(10_000);
      expect(await system.entity(SavedFeed, 'z').ask.sent()).toBe(0);
      await sleep(100_000);
      await feed.ask.heavy();
      await sleep(500);
      expect(await takenBy(readers[0])).toEqual({ x: upTo(sent + 1), z: [0] });
    });
  });

  it("that is stuck keeps a producer in room() after a forwarder's backlog has drained", async () => {
    await run([{ place }], async ({ system, sleep, readers: [reader] }) => {
      const [feed, front] = [system.entity(Feed, 'x'), system.entity(Front, 'f')];
      reader.tell.stall(60_000);
      feed.tell.nap(10_000);
      for (let n = 0; n < 100; n++) feed.tell.paced();
      for (let n = 0; n < 5_000; n++) front.tell.tiny();
      await sleep(5_000);
      const room = watch(front.room());
      await sleep(25_000);
      expect([await feed.ask.sent(), room.outcome]).toEqual([5_100, 'pending']);
      await sleep(40_000);
      expect([await takenBy(reader), room.outcome]).toEqual([{ x: upTo(5_100) }, undefined]);
    });
  });

  type Send = (system: System, n: number) => readonly [ref: { room(): Promise<void> }, tell: () => void];
  const through = <Ref extends { room(): Promise<void> }>(ref: Ref, tell: (ref: Ref) => void) =>
    [ref, () => tell(ref)] as const;
  it.each<[string, Send]>([
    ['directly', (system) => through(system.entity(Feed, 'x'), (ref) => ref.tell.heavy())],
    ['to a read-only handler', (system, n) => through(system.entity(Feed, 'x'), (ref) => ref.tell.heavyRead(n))],
    ['through a tell', (system) => through(system.entity(Front, 'f'), (ref) => ref.tell.tells())],
    ['through an ask', (system) => through(system.entity(Front, 'f'), (ref) => ref.tell.asks())],
    ['to new entities', (system, n) => through(system.entity(Greeter, `${n}`), (ref) => ref.tell.touch())],
  ])('that is stuck makes a producer wait in room(), and gets what it tells %s', async (_, send) => {
    await run([{ place }], async ({ system, sleep, readers: [reader] }) => {
      reader.tell.stall(20_000);
      let told = 0;
      async function produce(): Promise<void> {
        for (; told < 200; told++, await sleep(20)) {
          const [ref, tell] = send(system, told);
          await ref.room();
          tell();
        }
      }
      const producing = produce();
      await sleep(15_000);
      expect(told).toBeLessThan(120);
      expect(send(system, -1)[1]).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
      // Other handlers are not affected.
      system.entity(Feed, 'y').tell.touch();
      expect(await system.entity(Feed, 'y').ask.touch()).toBe(2);
      await producing;
      await sleep(10_000);
      expect(await takenBy(reader)).toEqual({ x: upTo(200) });
    });
  });

  it.each(['main', 'n1'])('that is stuck pauses an actor on %s that tells or awaits room()', async (node) => {
    await run([{ place }], async ({ system, sleep, readers: [reader] }) => {
      const [ticker, looper] = await Promise.all([0, 1].map(() => system.spawn(Producer, undefined, { node })));
      reader.tell.stall(20_000);
      looper?.tell.loop(100);
      for (let n = 0; n < 100; n++, await sleep(10)) ticker?.tell.one();
      await sleep(15_000);
      expect(await system.entity(Feed, 'x').ask.sent()).toBeLessThan(120);
      await sleep(30_000);
      expect(await takenBy(reader)).toEqual({ x: upTo(200) });
    });
  });

  it('can tell the handler that publishes to it', async () => {
    const taken = await run([{ place, echoes: true }], async ({ system, sleep, readers: [reader] }) => {
      reader.tell.stall(1_000);
      await sleep(100);
      for (let n = 0; n < 150; n++) system.entity(Feed, 'x').tell.heavy();
      await sleep(20_000);
      return await reader.ask.taken();
    });
    expect(taken).toEqual({ x: upTo(150), y: upTo(150) });
  });

  it.each(['entity', 'through an actor', 'through an entity'] as const)(
    'can ask the entity for each item: %s',
    async (asks) => {
      const taken = await run([{ place, asks }], async ({ system, sleep, readers: [reader] }) => {
        await system.spawn(Relay, undefined, { offer: 'relay' });
        reader.tell.stall(1_000);
        await sleep(100);
        for (let n = 0; n < 150; n++) system.entity(Feed, 'x').tell.heavy();
        await sleep(12_000);
        return await reader.ask.taken();
      });
      expect(taken).toEqual({ x: upTo(150) });
    },
  );

  it('can await room() on the entity, when its own node has more tells pending than room() allows', async () => {
    const taken = await run([{ place, awaitsRoom: true }], async ({ system, sleep, readers: [reader] }) => {
      reader.tell.flood(17_000);
      await sleep(30_000);
      return [await system.entity(Feed, 'x').ask.touch(), await reader.ask.taken()];
    });
    expect(taken).toEqual([17_001, { x: upTo(150) }]);
  });

  it('that is slow gets every item of a drain', async () => {
    const seen = await run([{ place, delay: 10 }], async ({ system, readers: [reader] }) => {
      let count = 0;
      system.subscribe(ITEMS, () => count++);
      reader.tell.stall(500);
      for (let n = 0; n < 150; n++) system.entity(Feed, 'x').tell.heavy();
      return [(await system.drain(60_000)).isComplete, count];
    });
    expect(seen).toEqual([true, 150]);
  });
});

it('an entity whose save is slow does not pile up what it publishes', async () => {
  const { system, disk } = await start([SavedFeed]);
  const feed = system.entity(SavedFeed, 'x');
  await feed.ask.sent();
  const received: number[] = [];
  system.subscribe(ITEMS, ([, number]) => received.push(number));
  const release = disk.hold();
  const calls = Promise.all(upTo(100).map(() => feed.ask.heavy()));
  await system.advance(100);
  release();
  await calls;
  expect(received).toEqual(upTo(100));
  expect(disk.saves.length).toBeGreaterThan(10);
});

describe('a subscriber that is behind', () => {
  async function stalled(delay: number, habits: Habits = {}) {
    const kit = await start([Feed, SavedFeed, SavedFront]);
    const reader = await kit.system.spawn(Reader, habits, { mailbox: { capacity: 1 }, shutdown: 'kill' });
    await reader.ask.taken();
    reader.tell.stall(delay);
    return { ...kit, reader, feed: kit.system.entity(Feed, 'x') };
  }

  it('can await room() on the entity, after more tells than room() allows', async () => {
    const { system, reader, feed, after } = await stalled(1_000, { awaitsRoom: true });
    for (let n = 0; n < 100; n++) feed.tell.heavy();
    for (let n = 0; n < 20_000; n++) feed.tell.tiny();
    await system.advance(3_000);
    expect(await after(1, takenBy(reader))).toEqual({ x: upTo(20_100) });
  });

  it('is not delayed when it asks a handler that publishes on its topic', async () => {
    const { system, reader, feed, after } = await stalled(1_000, { confirms: true });
    feed.tell.burst(50);
    await system.advance(1_000);
    expect(await after(1, takenBy(reader))).toEqual({ x: upTo(50), y: upTo(50) });
  });

  it('gets a burst of messages that another entity forwards as saved tells', async () => {
    const { system, reader, after } = await stalled(5_000);
    for (let n = 0; n < 100; n++) watch(system.entity(SavedFeed, 'x').send.heavy());
    for (let n = 0; n < 300; n++) watch(system.entity(SavedFront, 'f').send.forwards(PADDING));
    await system.advance(10_000);
    expect(await after(1, takenBy(reader))).toEqual({ x: upTo(400) });
  });

  it('fails the tells that exceed the last limit, and reports each', async () => {
    const { system, feed, after } = await stalled(FOREVER);
    withLeftovers(system);
    for (let n = 0; n < 1_000; n++) feed.tell.heavy();
    const sent = Number(await after(1_000, feed.ask.sent()));
    expect(sent).toBeLessThan(1_000);
    expect(system.logs.filter(({ text }) => text === 'a tell to an entity failed')).toHaveLength(1_000 - sent);
  });

  it.each(['close', 'drain'] as const)('does not make a %s lose the messages that were accepted', async (stop) => {
    const { system, entities, disk, after } = await stalled(FOREVER);
    withLeftovers(system);
    for (let n = 0; n < 400; n++) await system.entity(SavedFeed, 'x').send.heavy();
    await system.advance(1_000);
    if (stop === 'close') expect(await after(1, outcomeOf(entities.close()))).toBe('done');
    else await after(10_000, system.drain(8_000));
    const next = await start([SavedFeed], { disk });
    await next.system.advance(60_000);
    expect(await next.system.entity(SavedFeed, 'x').ask.sent()).toBe(400);
  });
});

it('a producer continues when the node of the entity or the subscriber is gone', async () => {
  await run([{ place: 'b/main' }], async ({ system, sleep, readers: [reader], stopB }) => {
    const feed = system.entity(Feed, 'x');
    reader.tell.stall(FOREVER);
    for (const [round, remove] of [() => system.removeNode('n1'), stopB].entries()) {
      await sleep(100);
      for (let n = 0; n < 100; n++) feed.tell.paced();
      await sleep(2_000);
      expect(() => feed.tell.paced()).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
      await Promise.all([feed.room(), remove()]);
      expect(await feed.ask.sent(undefined, LONG)).toBe(100 * round);
    }
  });
});
