/** A plain tell is not lost when the outbox of its entity is full. Time is virtual. */

import { defineActor } from 'troupe';
import { defineEntity, type EntityRef } from 'troupe/entity';
import { RandomChooser } from 'troupe/sim';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { collect, start, watch } from './fixtures/kit.ts';

/** An outbox holds about 40 of these, and an inbox about 20. */
const PADDING = 'x'.repeat(50_000);
const LONG = { timeout: 600_000 };

type Route =
  'sink' | 'self' | 'through itself' | 'and back' | 'asking back' | 'asking through' | 'asking the importer' | 'none';
type Item = readonly [number: number, route: Route, padding: string];

const Source = defineEntity(import.meta, 'Source', {
  init: () => ({ handled: [] as number[], returned: [] as number[] }),
  readOnly: ['peek', 'forward', 'forwardLater'],
  on: {
    put(state, item: Item, ctx): void {
      const [number, route] = item;
      state.handled.push(number);
      if (route === 'self') ctx.tell(Source, ctx.key).receive(item);
      else if (route === 'through itself') ctx.tell(Source, ctx.key).forward(item);
      else if (route !== 'none') ctx.tell(Sink, ctx.key).take(item);
    },
    forward: (_state, item: Item, ctx): void => ctx.tell(Sink, ctx.key).take(item),
    async forwardLater(_state, item: Item, ctx): Promise<void> {
      await ctx.sleep(10);
      ctx.tell(Sink, ctx.key).take(item);
    },
    receive: (state, [number]: Item) => void state.returned.push(number),
    nap: (_state, delay: number, ctx) => ctx.sleep(delay),
    nothing() {},
    all: (state) => state,
    peek: (state) => state.handled.length,
  },
});

const Sink = defineEntity(import.meta, 'Sink', {
  init: () => ({ taken: [] as number[] }),
  on: {
    async take(state, item: Item, ctx): Promise<void> {
      state.taken.push(item[0]);
      if (item[1] === 'asking the importer') await importer?.ask.report();
      if (item[1] === 'and back') ctx.tell(Source, ctx.key).receive(item);
      if (item[1] === 'asking back') await ctx.entity(Source, ctx.key).ask.receive(item);
      if (item[1] === 'asking through') await ctx.entity(Relay, ctx.key).ask.receive(item);
    },
    nap: (_state, delay: number, ctx) => ctx.sleep(delay),
    taken: (state) => state.taken,
  },
  timeout: Infinity,
});

const Relay = defineEntity(import.meta, 'Relay', {
  init: () => ({}),
  on: {
    put: (_state, item: Item, ctx): Promise<void> => ctx.entity(Source, ctx.key).ask.put(item),
    receive: (_state, item: Item, ctx): Promise<void> => ctx.entity(Source, ctx.key).ask.receive(item),
  },
});

const Importer = defineActor(import.meta, 'Importer', {
  init: () => ({}),
  on: {
    async batch(_state, { source, items }: { source: EntityRef<{ put(item: Item): void }>; items: Item[] }) {
      await source.room();
      for (const each of items) source.tell.put(each);
    },
    report() {},
  },
});
let importer: { ask: { report(): Promise<void> } } | undefined;

const Greeter = defineEntity(import.meta, 'Greeter', {
  init: () => ({ count: 0 }),
  hooks: { activated: (_state, ctx) => ctx.tell(Sink, 'a').take([-1, 'sink', PADDING.repeat(10)]) },
  on: {
    put(state, item: Item, ctx) {
      state.count++;
      ctx.tell(Sink, 'a').take(item);
    },
  },
});

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const item = (number: number, route: Route = 'sink'): Item => [number, route, PADDING];

/** The sink accepts only an inbox of messages until `delay` has passed. */
async function stalled(delay: number) {
  const kit = await start([Source, Sink, Relay]);
  const [source, sink] = [kit.system.entity(Source, 'a'), kit.system.entity(Sink, 'a')];
  sink.tell.nap(delay);
  const losses = () => kit.system.logs.filter(({ text }) => text === 'a tell to an entity failed');
  return { ...kit, source, sink, losses };
}

it.each(['put', 'forward'] as const)('tells to %s reach a receiver that was stuck', async (kind) => {
  const { system, source, sink, losses } = await stalled(60_000);
  for (const n of upTo(200)) source.tell[kind](item(n));
  await system.advance(200_000);
  expect([await sink.ask.taken(), losses()]).toEqual([upTo(200), []]);
});

it('a tell is not lost if its handler asks the entity whose outbox is full', async () => {
  const { system, sink, losses } = await stalled(60_000);
  for (const n of upTo(200)) system.entity(Relay, 'a').tell.put(item(n));
  await system.advance(200_000);
  expect([await sink.ask.taken(), losses()]).toEqual([upTo(200), []]);
});

it('read-only handlers that run concurrently all commit', async () => {
  const { system, source, sink, losses } = await stalled(60_000);
  for (const n of upTo(200)) source.tell.forwardLater(item(n));
  await system.advance(200_000);
  expect([(await sink.ask.taken()).toSorted((a, b) => a - b), losses()]).toEqual([upTo(200), []]);
});

it.each(['put', 'forward', 'forwardLater'] as const)('the record stays limited under tells to %s', async (kind) => {
  const { system, source, disk } = await stalled(60_000);
  for (const n of upTo(500)) source.tell[kind](item(n));
  await system.advance(30_000);
  expect((await disk.load([{ type: 'Source', key: 'a' }]))[0]?.length).toBeLessThan(2 ** 22);
});

it('asks run after the tells, and are rejected without effect if they add to the full outbox', async () => {
  const { system, source, sink, after } = await stalled(600_000);
  for (const n of upTo(200)) source.tell.put(item(n));
  let sent = 200;
  let outcome: unknown;
  while ((outcome = await after(3_000, source.ask.put(item(sent)))) === undefined && sent < 300) sent++;
  expect(outcome).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
  await system.advance(900_000);
  expect([(await source.ask.all()).handled, await sink.ask.taken()]).toEqual([upTo(sent), upTo(sent)]);
});

it.each([Source, Relay])('room() waits for the receiver, however long that takes: $name', async (definition) => {
  const { system } = await stalled(3_600_000);
  const target = system.entity(definition as typeof Relay, 'a');
  for (const n of upTo(200)) target.tell.put(item(n));
  await system.advance(3_000_000);
  const [room, other] = [watch(target.room()), watch(system.entity(Source, 'b').room())];
  await system.advance(1_000);
  expect([room.outcome, other.outcome]).toEqual(['pending', undefined]);
  await system.advance(900_000);
  expect(room.outcome).toBeUndefined();
});

it('room() limits the bytes of pending tells', async () => {
  const { system, source, sink, losses } = await stalled(60_000);
  let sent = 0;
  const padding = PADDING.repeat(8);
  const producing = (async () => {
    for (; sent < 1_500; await source.room()) source.tell.put([sent++, 'sink', padding]);
  })();
  await system.advance(30_000);
  expect([sent < 1_000, losses()]).toEqual([true, []]);
  await system.advance(3_000_000);
  await producing;
  expect([await sink.ask.taken(), losses()]).toEqual([upTo(1_500), []]);
});

it('an actor that awaits room() does not block a receiver that asks it', async () => {
  const { system, entities, source, sink } = await stalled(4_000);
  const actor = (importer = await system.spawn(Importer));
  for (let first = 0; first < 100; first += 10) {
    actor.tell.batch({ source, items: upTo(10).map((n) => item(first + n, 'asking the importer')) });
    await system.advance(300);
  }
  await system.advance(200_000);
  expect([await sink.ask.taken(), await collect(entities.setAside(Sink))]).toEqual([upTo(100), []]);
});

it('an activated hook that tells does not keep a full outbox from draining after a restart', async () => {
  const { system, disk, after, stop } = await start([Greeter]);
  const send = (n: number) => after(5_000, system.entity(Greeter, 'g').ask.put(item(n)));
  let sent = 0;
  while ((await send(sent)) === undefined) sent++;
  await stop();
  const next = await start([Greeter, Sink], { disk, startAt: 600_000 });
  await next.system.advance(200_000);
  expect(await next.system.entity(Sink, 'a').ask.taken()).toEqual([-1, ...upTo(sent), -1]);
});

it('the messages and the backpressure survive a restart during the outage', async () => {
  const { system, disk, stop } = await start([Source]);
  for (const n of upTo(200)) system.entity(Source, 'a').tell.put(item(n));
  await system.advance(10_000);
  await stop();
  const middle = await start([Source], { disk, startAt: 300_000 });
  const source = middle.system.entity(Source, 'a');
  source.tell.put([200, 'sink', '']);
  await middle.system.advance(10_000);
  expect(await middle.after(1_000, source.room())).toBe('pending');
  await middle.stop();
  const next = await start([Source, Sink], { disk, startAt: 600_000 });
  await next.system.advance(200_000);
  expect(await next.system.entity(Sink, 'a').ask.taken()).toEqual(upTo(201));
});

const ROUTES = ['sink', 'self', 'through itself', 'and back', 'asking back', 'asking through', 'none'] as const;

it.each(upTo(repetitions(40)))('a burst has the result of one call at a time, seed %i', async (seed) => {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('plan', n);
  const routes = [ROUTES[seed % 6], ROUTES[draw(7)]] as Route[];
  const sends = [0, 1, 4][draw(3)] as number;
  const plan = upTo(200 + draw(200)).map((n) => {
    const verb = draw(10) < sends ? 'send' : draw(20) === 0 ? 'ask' : 'tell';
    const route = verb === 'send' ? 'none' : routes[draw(2)];
    return { verb, item: item(n, route), pause: draw(30) === 0 ? draw(3_000) : 0 } as const;
  });
  const [stall, isAsync] = [draw(3) * 20_000, draw(2) === 0];
  const outcomeOf = async ({ system, entities, source, sink, losses }: Awaited<ReturnType<typeof stalled>>) => {
    await system.advance(600_000);
    for (const definition of [Source, Sink]) expect(await collect(entities.setAside(definition))).toEqual([]);
    const { handled, returned } = await source.ask.all();
    const taken = await sink.ask.taken();
    const sorted = (numbers: number[]) => numbers.toSorted((a, b) => a - b);
    const direct = taken.filter((n) => plan[n]?.item[1] === 'sink');
    return [handled, direct, sorted(taken), sorted(returned), losses()];
  };

  const burst = await stalled(stall);
  const calls: { outcome: unknown }[] = [];
  if (isAsync) burst.source.tell.nap(100);
  for (const { verb, item, pause } of plan) {
    if (verb === 'tell') calls.push({ outcome: burst.source.tell.put(item) });
    else calls.push(watch(burst.source[verb].put(item, LONG)));
    if (pause > 0) await burst.system.advance(pause);
  }
  const actual = await outcomeOf(burst);

  const serial = await stalled(0);
  for (const [n, { outcome }] of calls.entries())
    if (outcome === undefined) await serial.after(1, serial.source.ask.put(plan[n]?.item as Item));
    else expect(outcome).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
  expect(actual).toEqual(await outcomeOf(serial));
});
