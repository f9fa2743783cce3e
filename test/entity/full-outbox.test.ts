/** A plain tell waits for the outbox of its entity, and is not lost. Time is virtual. */

import { defineEntity } from 'troupe/entity';
import { RandomChooser } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { collect, newDisk, start, watch } from './fixtures/kit.ts';

/** An outbox holds about 40 of these, and an inbox about 20. */
const PADDING = 'x'.repeat(50_000);
const LONG = { timeout: 600_000 };

type Route = 'sink' | 'self' | 'through itself' | 'and back' | 'asking back' | 'none';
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
    },
    nap: (_state, delay: number, ctx) => ctx.sleep(delay),
    taken: (state) => state.taken,
  },
  timeout: Infinity,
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
async function stalled(delay: number, hasCollections = true) {
  const kit = await start([Source, Sink, Greeter], { disk: await newDisk(hasCollections) });
  const [source, sink] = [kit.system.entity(Source, 'a'), kit.system.entity(Sink, 'a')];
  sink.tell.nap(delay);
  const losses = () => kit.system.logs.filter(({ text }) => text === 'a tell to an entity failed');
  return { ...kit, source, sink, losses };
}

describe.each([true, false])('on a store whose support for attachments is %s', (hasCollections) => {
  it.each(['put', 'forward'] as const)('tells to %s wait for a stuck receiver', async (kind) => {
    const { system, source, sink, losses } = await stalled(60_000, hasCollections);
    for (const n of upTo(200)) source.tell[kind](item(n));
    await system.advance(200_000);
    expect([await sink.ask.taken(), losses()]).toEqual([upTo(200), []]);
  });
});

it('read-only handlers that run concurrently all commit', async () => {
  const { system, source, sink, losses } = await stalled(60_000);
  for (const n of upTo(200)) source.tell.forwardLater(item(n));
  await system.advance(200_000);
  expect([(await sink.ask.taken()).toSorted((a, b) => a - b), losses()]).toEqual([upTo(200), []]);
});

it('the outbox stays limited, asks are rejected without effect, and reads and other entities continue', async () => {
  const { system, source, sink, disk, after } = await stalled(60_000);
  for (const n of upTo(500)) source.tell.put(item(n));
  const early = watch(source.ask.put(item(-1, 'none'), LONG));
  await system.advance(30_000);
  const error = { code: 'TROUPE_MAILBOX_FULL', message: expect.stringContaining('outbox') };
  expect([early.outcome, await after(1, source.ask.put(item(-2, 'none')))]).toMatchObject([error, error]);
  expect(await source.ask.peek()).toBeLessThan(100);
  expect((await disk.load([{ type: 'Source', key: 'a' }]))[0]?.length).toBeLessThan(2 ** 22);
  await system.entity(Source, 'b').ask.put(item(0));
  await system.advance(300_000);
  expect([(await source.ask.all()).handled, await sink.ask.taken()]).toEqual([upTo(500), upTo(500)]);
});

it('a producer waits in room() while the tells are paused', async () => {
  const { system, source } = await stalled(60_000);
  for (const n of upTo(100)) source.tell.put(item(n));
  for (const _ of upTo(20_000)) source.tell.nothing();
  await system.advance(30_000);
  const room = watch(source.room());
  await system.advance(1_000);
  expect(room.outcome).toBe('pending');
  await system.advance(200_000);
  expect(room.outcome).toBeUndefined();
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

it('a close reports each tell that it could not run, and keeps the others', async () => {
  const { system, disk, entities, after } = await start([Source]);
  for (const n of upTo(100)) system.entity(Source, 'a').tell.put(item(n));
  await system.advance(10_000);
  await after(60_000, entities.close());
  const failed = system.logs.filter(({ text }) => text === 'a tell to an entity failed').length;
  const next = await start([Source, Sink], { disk, startAt: 600_000 });
  await next.system.advance(200_000);
  expect([failed > 0, await next.system.entity(Sink, 'a').ask.taken()]).toEqual([true, upTo(100 - failed)]);
});

const ROUTES = ['sink', 'self', 'through itself', 'and back', 'asking back', 'none'] as const;

it.each(upTo(repetitions(40)))('a burst has the result of one call at a time, seed %i', async (seed) => {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('plan', n);
  const routes = [ROUTES[seed % 5], ROUTES[draw(6)]] as Route[];
  const sends = [0, 1, 4][draw(3)] as number;
  const plan = upTo(200 + draw(200)).map((n) => {
    const verb = draw(10) < sends ? 'send' : draw(20) === 0 ? 'ask' : 'tell';
    const route = verb === 'send' ? 'none' : routes[draw(2)];
    return { verb, item: item(n, route), pause: draw(30) === 0 ? draw(3_000) : 0 } as const;
  });
  const [stall, isAsync] = [draw(3) * 20_000, draw(2) === 0];
  const outcomeOf = async ({ system, entities, source, sink, losses, after }: Awaited<ReturnType<typeof stalled>>) => {
    await system.advance(600_000);
    // A saved tell is set aside if its handler finds the outbox full.
    for (const definition of [Source, Sink])
      for (const { id, error } of await collect(entities.setAside(definition))) {
        expect(error.code).toBe('TROUPE_MAILBOX_FULL');
        await after(10, entities.retry(definition, 'a', id));
      }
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
