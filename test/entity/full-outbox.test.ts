/** A message is not lost or set aside when the outbox of its entity is full. Time is virtual. */

import { defineEntity } from 'troupe/entity';
import { RandomChooser } from 'troupe/sim';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { collect, start, watch } from './fixtures/kit.ts';

/** An outbox holds about 40 of these, and an inbox about 20. */
const PADDING = 'x'.repeat(50_000);
const LONG = { timeout: 600_000 };

type Route = 'sink' | 'self' | 'through itself' | 'and back' | 'asking back' | 'asking through' | 'none';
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
  durable: false,
  on: {
    put: (_state, item: Item, ctx): Promise<void> => ctx.entity(Source, ctx.key).ask.put(item),
    receive: (_state, item: Item, ctx): Promise<void> => ctx.entity(Source, ctx.key).ask.receive(item),
  },
});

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
  await sink.send.nap(delay);
  const losses = () => kit.system.logs.filter(({ text }) => text === 'a tell to an entity failed');
  return { ...kit, source, sink, losses };
}

it.each(['put', 'forward'] as const)('messages to %s reach a receiver that was stuck', async (kind) => {
  const { system, source, sink, losses } = await stalled(60_000);
  for (const n of upTo(200)) watch(source.send[kind](item(n), LONG));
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
  for (const n of upTo(200)) watch(source.send.forwardLater(item(n), LONG));
  await system.advance(200_000);
  expect([(await sink.ask.taken()).toSorted((a, b) => a - b), losses()]).toEqual([upTo(200), []]);
});

it.each(['put', 'forward', 'forwardLater'] as const)('the record stays limited under messages to %s', async (kind) => {
  const { system, source, disk } = await stalled(60_000);
  for (const n of upTo(500)) watch(source.send[kind](item(n), LONG));
  await system.advance(30_000);
  expect((await disk.load([{ type: 'Source', key: 'a' }]))[0]?.length).toBeLessThan(2 ** 22);
});

it('asks run after the messages, and are rejected without effect if they add to the full outbox', async () => {
  const { system, source, sink, after } = await stalled(600_000);
  for (const n of upTo(200)) watch(source.send.put(item(n), LONG));
  let sent = 200;
  let outcome: unknown;
  while ((outcome = await after(3_000, source.ask.put(item(sent)))) === undefined && sent < 300) sent++;
  expect(outcome).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
  await system.advance(900_000);
  expect([(await source.ask.all()).handled, await sink.ask.taken()]).toEqual([upTo(sent), upTo(sent)]);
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

it('the messages survive a restart during the outage', async () => {
  const { system, disk, stop } = await start([Source]);
  for (const n of upTo(200)) watch(system.entity(Source, 'a').send.put(item(n), LONG));
  await system.advance(10_000);
  await stop();
  const middle = await start([Source], { disk, startAt: 300_000 });
  const source = middle.system.entity(Source, 'a');
  await source.send.put([200, 'sink', '']);
  await middle.system.advance(10_000);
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
  const plan = upTo(200 + draw(200)).map((n) => {
    const verb = draw(20) === 0 ? 'ask' : 'send';
    const route = routes[draw(2)];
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
  if (isAsync) await burst.source.send.nap(100);
  for (const { verb, item, pause } of plan) {
    calls.push(watch(burst.source[verb].put(item, LONG)));
    if (pause > 0) await burst.system.advance(pause);
  }
  const actual = await outcomeOf(burst);

  const serial = await stalled(0);
  for (const [n, { outcome }] of calls.entries())
    if (outcome === undefined) await serial.after(1, serial.source.ask.put(plan[n]?.item as Item));
    else expect(outcome).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
  expect(actual).toEqual(await outcomeOf(serial));
});
