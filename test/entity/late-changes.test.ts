/** Work that outlives its handler gets an error if it changes the state, and the program's own objects stay writable. */

import { isDeepStrictEqual } from 'node:util';
import { registerClass } from 'troupe';
import { defineEntity } from 'troupe/entity';
import { expect, it } from 'vitest';
import { start } from './fixtures/kit.ts';

class Tally {
  count: unknown = 0;
}
registerClass('late-changes.Tally', Tally, {
  encode: ({ count }) => [count],
  decode: ([count]: unknown[]) => Object.assign(new Tally(), { count }),
});

class Sealed {}
let nonce = 0;
// The encoding varies, like that of an encrypted field.
registerClass('late-changes.Sealed', Sealed, { encode: () => ++nonce, decode: () => new Sealed() });

const init = () => ({ tree: {} as object, at: new Date(0), bytes: Uint8Array.of(1), tally: new Tally(), sent: 0 });
type State = ReturnType<typeof init>;

let code: (state: State) => void;
const Box = defineEntity(import.meta, 'Box', {
  init,
  readOnly: ['get', 'read'],
  on: {
    run: (state) => void code(state),
    count: (state) => void state.sent++,
    get: (state) => state,
    read: (state) => void code(state),
    erase(state, _none: undefined, ctx) {
      ctx.erase();
      code(state);
    },
    async *watch(state) {
      yield code(state);
    },
    work(state, _none: undefined, ctx) {
      ctx.background('work', async (task) => {
        state.tally.count = 1;
        await task.entity(Box, 'a').ask.count();
      });
    },
  },
});

async function setUp() {
  const { system } = await start([Box]);
  const box = system.entity(Box, 'a');
  /** Resolves with the handler's state, as a timer would have it. */
  async function run(handler: typeof code = () => {}): Promise<State> {
    let left: State | undefined;
    code = (state) => handler((left = state));
    await box.ask.run();
    return left as State;
  }
  return { system, box, run };
}

function containersOf(root: object): object[] {
  const all = new Set([root]);
  for (const each of all)
    for (const part of each instanceof Map ? [...each].flat() : each instanceof Set ? each : Object.values(each))
      if (typeof part === 'object') all.add(part);
  return [...all];
}

function put(container: object, key: unknown, value: unknown): void {
  if (container instanceof Map) container.set(key, value);
  else if (container instanceof Set) container.add(value);
  else if (Array.isArray(container)) container.push(value);
  else Object.assign(container, { [`${typeof key === 'number' ? key : 'key'}`]: value });
}

function empty(container: object): void {
  if (container instanceof Map || container instanceof Set) container.clear();
  else if (Array.isArray(container)) container.length = 0;
  else for (const key of Object.keys(container)) Reflect.deleteProperty(container, key);
}

it.each([1, 2, 3, 4, 5, 6, 7, 8])('freezes a random state, and nothing else (seed %i)', async (seed) => {
  const random = (count: number): number => (seed = (seed * 48_271) % 2_147_483_647) % count;
  const pick = <T>(values: readonly T[]): T => values[random(values.length)] as T;
  const fresh = (): object => pick([{}, [], new Map(), new Set()]);
  const { box, run } = await setUp();
  let earlier = await run();
  for (let call = 0; call < 25; call++) {
    let [programs, expected]: [object[], object] = [[], {}];
    const left = await run(({ tree }) => {
      const [decoded, added] = [containersOf(tree), [fresh(), fresh(), fresh(), fresh()]];
      const all = [...decoded, ...added];
      if (random(3) === 0) empty(pick(decoded));
      for (let step = 0; step < 6; step++) put(pick(all), pick([random(9), pick(all)]), pick([step, pick(all)]));
      const kept = containersOf(tree);
      programs = [...added, ...decoded.filter((each) => !kept.includes(each))];
      expected = structuredClone(tree);
    });
    for (const each of programs) put(each, 99, 'allowed');
    for (const each of [left, earlier].flatMap(({ tree }) => containersOf(tree)))
      expect(() => put(each, 99, 'lost')).toThrow(/not extensible|after its handler has returned/);
    for (const tree of [left.tree, structuredClone(left.tree), (await box.ask.get()).tree])
      expect(isDeepStrictEqual(tree, expected)).toBe(true);
    earlier = pick([earlier, left]);
  }
});

it('freezes the state of a handler that erases', async () => {
  let left = { count: 0 };
  const Erased = defineEntity(import.meta, 'Erased', {
    init: () => ({ count: 0 }),
    on: {
      erase(state, _none: undefined, ctx) {
        left = state;
        ctx.erase();
      },
    },
  });
  await (await start([Erased])).system.entity(Erased, 'a').ask.erase();
  expect(() => left.count++).toThrow(TypeError);
});

const UNFROZEN: [string, (state: Omit<State, 'tree' | 'sent'>) => unknown][] = [
  ['a date', ({ at }) => at.setTime(9)],
  ['binary data', ({ bytes }) => bytes.fill(9)],
];

it.each(UNFROZEN)('rejects the next ask after a change of %s, and reports it', async (_what, change) => {
  const { system, box, run } = await setUp();
  const error = { code: 'TROUPE_ENTITY_READ_ONLY' };
  for (const handler of [undefined, (state: State) => Object.assign(state, init())])
    for (const next of ['get', 'count'] as const) {
      change(await run(handler));
      await expect(box.ask[next]()).rejects.toMatchObject(error);
      expect(await box.ask.get()).toEqual(init());
    }
  expect(system.logs).toMatchObject(Array(4).fill({ level: 'error', fields: { err: error } }));
  const handlers = async () => (await system.health()).parts.filter(({ state }) => state === 'degraded');
  expect(await handlers()).toMatchObject([{ type: 'handlers', reason: expect.stringContaining('Box') }]);
  await system.advance(61_000);
  expect(await handlers()).toEqual([]);
});

it('handles a reliable message after such a change, and rejects the ask that follows', async () => {
  const { box, run } = await setUp();
  (await run()).bytes.fill(9);
  await box.send.count();
  await expect(box.ask.get()).rejects.toMatchObject({ code: 'TROUPE_ENTITY_READ_ONLY' });
  expect(await box.ask.get()).toEqual({ ...init(), sent: 1 });
});

it.each(UNFROZEN)('lets the program change %s that it has put into the state', async (_what, change) => {
  const { system, box, run } = await setUp();
  const constant = init();
  await run((state) => Object.assign(state, constant));
  change(constant);
  await system.advance(1_000);
  expect(await box.ask.get()).toEqual(init());
  expect(system.logs).toMatchObject([{ level: 'warn' }]);
});

it('rejects only one ask while a timer keeps changing the state', async () => {
  const { box, run } = await setUp();
  const { bytes } = await run();
  bytes.fill(8);
  await expect(box.ask.count()).rejects.toMatchObject({ code: 'TROUPE_ENTITY_READ_ONLY' });
  bytes.fill(9);
  await box.ask.count();
  expect(await box.ask.get()).toEqual({ ...init(), sent: 1 });
});

it('rejects no ask because of an instance of a class', async () => {
  const { system, box, run } = await setUp();
  const prices = { tea: 1 };
  await run((state) => {
    state.tally.count = prices;
    state.tree = { sealed: new Sealed() };
  });
  prices.tea++;
  for (let left = 3; left > 0; left--) {
    await system.advance(1_000);
    await box.ask.count();
  }
  expect(await run()).toMatchObject({ tally: { count: { tea: 1 } }, sent: 3 });
});

it('freezes a sparse array without visiting its holes', async () => {
  const { box, run } = await setUp();
  const index = 2 ** 32 - 3;
  const original = Object.assign([] as object[], { [index]: { a: 1 }, length: index + 2 });
  // The first state has a copy of the array, and the others have decoded it.
  for (const handler of [(state: State) => void (state.tree = original), undefined, undefined]) {
    const array = (await run(handler)).tree as object[];
    expect([array.length, Object.entries(array)]).toEqual([index + 2, [[`${index}`, { a: 1 }]]]);
    expect([array, array[index], original].map(Object.isFrozen)).toEqual([true, true, false]);
  }
  expect(Object.keys((await box.ask.get()).tree)).toEqual([`${index}`]);
});

it.each(['read', 'watch', 'erase'] as const)('rejects a change inside an instance of a class in %s', async (kind) => {
  const { box } = await setUp();
  code = ({ tally }) => void (tally.count = 1);
  const call = kind === 'watch' ? Array.fromAsync(box.stream.watch()) : box.ask[kind]();
  await expect(call).rejects.toMatchObject({ code: 'TROUPE_ENTITY_READ_ONLY' });
  expect(await box.ask.get()).toEqual(init());
});

it('rejects the next call of background work that has changed an instance of a class', async () => {
  const { system, box } = await setUp();
  await box.ask.work();
  await system.advance(1_000);
  expect(await box.ask.get()).toEqual(init());
  expect(JSON.stringify(system.logs)).toContain('TROUPE_ENTITY_READ_ONLY');
});
