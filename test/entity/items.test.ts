/** Tests the collection of an entity under virtual time. */

import { defineEntity, type RangeOptions } from 'troupe/entity';
import { expect, it } from 'vitest';
import { newDisk, start, watch } from './fixtures/kit.ts';

type Write = readonly [key: string, value: unknown];

const Shelf = defineEntity(import.meta, 'Shelf', {
  init: () => ({ writes: 0 }),
  idle: 1_000,
  readOnly: ['peek', 'tamper'],
  on: {
    async write(state, { writes, range, fails }: { writes: Write[]; range?: RangeOptions; fails?: boolean }, ctx) {
      state.writes++;
      for (const [key, value] of writes) value === undefined ? ctx.items.delete(key) : ctx.items.put(key, value);
      if (fails) throw new Error('failed');
      return range && (await ctx.items.range(range));
    },
    get: (_state, key: string, ctx) => ctx.items.get(key),
    peek: (_state, range: RangeOptions, ctx) => ctx.items.range(range),
    tamper: (_state, _none: undefined, ctx) => ctx.items.put('a', 1),
    erase: (_state, _none: undefined, ctx) => ctx.erase(),
    async *saved(_state, _none: undefined, ctx) {
      for (;;) yield await ctx.items.range();
    },
  },
});

it('agrees with a map through rollbacks, erases, slow saves and passivation', async () => {
  const { system, disk } = await start([Shelf]);
  const shelf = system.entity(Shelf, 'a');
  let seed = 1;
  const draw = (n: number) => (seed = (seed * 48_271) % 2_147_483_647) % n;
  const anyKey = () => ['', 'a', 'b', 'b\uffff'][draw(4)] + 'x'.repeat(draw(5));
  const maybeKey = () => (draw(3) === 0 ? anyKey() : undefined);
  let model = new Map<string, unknown>();
  for (let round = 0; round < 40; round++) {
    const release = disk.hold();
    const checks: [{ outcome: unknown }, unknown][] = [];
    for (let call = 0; call < 6; call++) {
      const writes = Array.from({ length: draw(6) }, (): Write => [anyKey(), draw(3) === 0 ? undefined : seed]);
      const [from, after, before, prefix] = [maybeKey(), maybeKey(), maybeKey(), maybeKey()];
      const range = { from, after, before, prefix, reverse: draw(2) === 0, limit: 1 + draw(5) };
      const next = new Map(model);
      for (const [key, value] of writes) value === undefined ? next.delete(key) : next.set(key, value);
      const action = draw(20);
      if (action === 0) watch(shelf.ask.erase());
      else if (action < 4) watch(shelf.ask.write({ writes, fails: true }));
      else {
        const keys = [...next.keys()].sort().filter((key) => key >= (from ?? '') && key.startsWith(prefix ?? ''));
        const inside = keys.filter((key) => (after === undefined || key > after) && key < (before ?? 'z'));
        const page = (range.reverse ? inside.reverse() : inside).slice(0, range.limit);
        const key = anyKey();
        checks.push([watch(shelf.ask.write({ writes, range })), page.map((each) => [each, next.get(each)])]);
        checks.push([watch(shelf.ask.get(key)), next.get(key)]);
      }
      model = action === 0 ? new Map() : action < 4 ? model : next;
      await system.settle();
      if (draw(4) === 0) release();
    }
    release();
    await system.advance(draw(2) * 2_000);
    expect(checks.map(([{ outcome }]) => outcome)).toEqual(checks.map(([, expected]) => expected));
  }
});

it('shows a stream saved items only', async () => {
  const { system, disk } = await start([Shelf]);
  const shelf = system.entity(Shelf, 'a');
  await using stream = shelf.stream.saved();
  await stream.next();
  const release = disk.hold();
  void shelf.ask.write({ writes: [['a', 1]] });
  await system.settle();
  expect((await stream.next()).value).toEqual([]);
  release();
  await system.settle();
  expect((await stream.next()).value).toEqual([['a', 1]]);
});

it('splits a burst of large writes into bounded saves, and a large range into pages', async () => {
  const { system, disk } = await start([Shelf]);
  const shelf = system.entity(Shelf, 'a');
  const value = new Uint8Array(900_000);
  await Promise.all([...'0123456789'].map((key) => shelf.ask.write({ writes: [[key, value]] })));
  expect(Math.max(...disk.saves.flat().map(({ items = [] }) => items.length))).toBe(2);
  expect((await shelf.ask.peek({})).map(([key]) => key).join('')).toBe('01234');
  expect((await shelf.ask.peek({ after: '4' })).map(([key]) => key).join('')).toBe('56789');
});

it('rejects what is too large, invalid or read-only, and saves nothing', async () => {
  const { system, disk } = await start([Shelf]);
  const shelf = system.entity(Shelf, 'a');
  const write = (...writes: Write[]) => shelf.ask.write({ writes });
  const large = new Uint8Array(900_000);
  const calls = {
    TROUPE_ENTITY_TOO_LARGE: [write(['a', new Uint8Array(2 ** 20)]), write(['a', large], ['b', large], ['c', large])],
    TROUPE_OPTION_INVALID: [write(['x'.repeat(513), 1]), write(['\uffff', 1]), shelf.ask.peek({ limit: 1_001 })],
    TROUPE_ENTITY_READ_ONLY: [shelf.ask.tamper()],
  };
  await Promise.all(
    Object.entries(calls).flatMap(([code, some]) => some.map((call) => expect(call).rejects.toMatchObject({ code }))),
  );
  expect(disk.saves).toEqual([]);
});

it('reports a custom store that has no collections', async () => {
  const { system } = await start([Shelf], { disk: await newDisk(false) });
  await expect(system.entity(Shelf, 'a').ask.get('a')).rejects.toMatchObject({
    code: 'TROUPE_ENTITY_ITEMS_UNSUPPORTED',
  });
});
