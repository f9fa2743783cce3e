/** Handlers share a limiter, which runs each task in the async context of the task before it. */

import { EventEmitter } from 'node:events';
import { type Context, type DefaultsRelease, defineActor } from 'troupe';
import * as durable from 'troupe/durable';
import { defineEntity, type EntityContext, type EntityRef } from 'troupe/entity';
import * as lock from 'troupe/lock';
import * as queue from 'troupe/queue';
import * as saga from 'troupe/saga';
import { testSystem } from 'troupe/testkit';
import { beforeEach, describe, expect, it } from 'vitest';
import { start, watch } from './fixtures/kit.ts';

type ShopRef = EntityRef<{ add(name: string): void; list(): string[] }>;
type Script = (ctx: EntityContext, state: { shop?: ShopRef }, payload: ShopRef) => unknown;

let waiting: (() => void)[] = [];
let script: Script;
let cached: ShopRef | undefined;
beforeEach(() => {
  waiting = [];
  cached = undefined;
});

function limited<T>(task: () => T): Promise<Awaited<T>> {
  const { promise, resolve, reject } = Promise.withResolvers<Awaited<T>>();
  const tasks = waiting;
  const next = (): void => {
    tasks.shift();
    tasks[0]?.();
  };
  const run = (): void => void Promise.resolve(task()).then(resolve, reject).then(next);
  if (tasks.push(run) === 1) run();
  return promise;
}

const never = (): Promise<never> => new Promise(() => {});

const Shop = defineEntity(import.meta, 'Shop', {
  init: () => ({ names: [] as string[] }),
  on: {
    add: (state, name: string): void => void state.names.push(name),
    list: (state) => state.names,
    self: (_state, _none: undefined, ctx): ShopRef => ctx.entity(Shop, ctx.key),
    wait: (_state, delay: number, ctx) => ctx.sleep(delay),
  },
});

const Buyer = defineEntity(import.meta, 'Buyer', {
  init: (): { shop?: ShopRef } => ({}),
  timeout: 1_000,
  on: {
    prepare(state, _none: undefined, ctx) {
      state.shop = ctx.entity(Shop, 'shop');
      ctx.items.put('shop', state.shop);
    },
    run: (state, shop: ShopRef, ctx) => script(ctx, state, shop),
    other: (state, shop: ShopRef, ctx) => script(ctx, state, shop),
  },
});

const Clerk = defineActor(import.meta, 'Clerk', {
  init: () => ({}),
  on: {
    buy: (_state, _none: undefined, ctx) => limited(() => ctx.entity(Shop, 'shop').tell.add('clerk')),
    remember: (_state, _none: undefined, ctx) => void (cached = ctx.entity(Shop, 'shop')),
    lock: (_state, _none: undefined, ctx) => lockBehindLimiter(ctx, 'good'),
  },
});

const Jobs = queue.defineQueue<number>(import.meta, 'Jobs', { timeout: 1_000, retry: { attempts: 1 } });

const Hanging = saga.defineSaga(
  import.meta,
  'Hanging',
  saga.steps().step('hold', {
    timeout: 1_000,
    retry: { attempts: 1 },
    action: async ({ ctx }) => (await lock.attach(ctx)).withLock('report', never, { ttl: 600 }),
  }),
);

async function lockBehindLimiter(ctx: Context | EntityContext, key: string): Promise<void> {
  const locks = await lock.attach(ctx);
  await limited(() => ctx.sleep(100).then(() => locks.lock(key, { ttl: 600 })));
  if (key === 'hangs') await never();
}

const Locking = saga.defineSaga(
  import.meta,
  'Locking',
  saga.steps<string>().step('lock', {
    timeout: 1_000,
    retry: { attempts: 1 },
    action: ({ ctx, data }) => lockBehindLimiter(ctx, data),
  }),
);

async function setUp(defaults: DefaultsRelease) {
  const kit = await start([Shop, Buyer], { defaults });
  const shop = kit.system.entity(Shop, 'shop');
  return { ...kit, shop, run: (key: string) => watch(kit.system.entity(Buyer, key).ask.run(shop)) };
}

const SOURCES: Record<string, Script> = {
  ctx: (ctx) => ctx.entity(Shop, 'shop'),
  'the state': (_ctx, state) => state.shop,
  'the payload': (_ctx, _state, payload) => payload,
  'an item': (ctx) => ctx.items.get('shop'),
  'a reply': (ctx) => ctx.entity(Shop, 'shop').ask.self(),
};

describe.each(Object.entries(SOURCES))(
  'a tell through a ref from %s under the defaults of 0.3 (tellOwner)',
  (_name, source) => {
    it.each([
      ['throws', 'good'],
      ['good', 'throws'],
      ['hangs', 'good'],
      ['good', 'hangs'],
    ])('shares the fate of its own handler, among %s and %s', async (...keys) => {
      const { system, shop, run } = await setUp('0.3');
      script = async (ctx, state, payload) => {
        const ref = (await source(ctx, state, payload)) as ShopRef;
        await limited(() => ctx.sleep(10).then(() => ref.tell.add(ctx.key)));
        await (ctx.key === 'hangs' ? never() : ctx.sleep(100));
        if (ctx.key === 'throws') throw new Error('no');
      };
      for (const key of keys) await system.entity(Buyer, key).ask.prepare();
      keys.forEach(run);
      await system.advance(2_000);
      expect(await shop.ask.list()).toEqual(['good']);
    });
  },
);

describe('a tell under the defaults of 0.3 (tellOwner)', () => {
  it('is dropped if its handler has already failed in another branch', async () => {
    const { system, shop, run } = await setUp('0.3');
    script = (ctx) =>
      Promise.all([
        Promise.reject(new Error('no')),
        ctx.sleep(5).then(() => ctx.entity(Shop, 'shop').tell.add('late')),
      ]);
    run('a');
    await system.advance(100);
    expect(await shop.ask.list()).toEqual([]);
  });

  it.each(['the system', 'a cache'])('through a ref from %s belongs to the running handler', async (source) => {
    const { system, shop, run } = await setUp('0.3');
    let ref = source === 'the system' ? shop : undefined;
    script = (ctx) => {
      (ref ??= ctx.entity(Shop, 'shop')).tell.add(ctx.key);
      if (ctx.key === 'throws') throw new Error('no');
    };
    ['throws', 'good', 'throws'].forEach(run);
    await system.advance(100);
    expect(await shop.ask.list()).toEqual(['good']);
  });

  it("of a listener stays with the listener's handler when the emitting handler throws", async () => {
    const { system, shop, run } = await setUp('0.3');
    const emitter = new EventEmitter();
    script = async (ctx) => {
      if (ctx.key === 'emits') throw new Error(`${emitter.emit('sold', 'a') && emitter.emit('sold', 'b')}`);
      const ref = ctx.entity(Shop, 'shop');
      emitter.on('sold', (name) => ref.tell.add(name));
      await ctx.sleep(100);
    };
    run('listens');
    await system.advance(10);
    watch(system.entity(Buyer, 'emits').ask.other(shop));
    await system.advance(900);
    expect(await shop.ask.list()).toEqual(['a', 'b']);
  });

  it('does not belong to the handler that sent the ref', async () => {
    const { system, shop, run } = await setUp('0.3');
    script = async (ctx, _state, payload) => {
      if (ctx.key === 'inner') return payload.tell.add('inner');
      await ctx.entity(Buyer, 'inner').ask.run(ctx.entity(Shop, 'shop'));
      throw new Error('no');
    };
    run('outer');
    await system.advance(100);
    expect(await shop.ask.list()).toEqual(['inner']);
  });

  it('of an actor is not rolled back with an entity', async () => {
    const { system, shop, run } = await setUp('0.3');
    script = (ctx) => limited(() => ctx.sleep(10)).then(never);
    run('a');
    await system.advance(1);
    (await system.spawn(Clerk)).tell.buy();
    await system.advance(2_000);
    expect(await shop.ask.list()).toEqual(['clerk']);
  });
});

describe('a cached ref under the defaults of 0.3 (tellOwner)', () => {
  const buy: Script = async (ctx) => {
    cached ??= ctx.entity(Shop, 'shop');
    await ctx.sleep(ctx.key === 'slow' ? 500 : 10);
    cached.tell.add(ctx.key);
    await (ctx.key === 'hangs' ? never() : ctx.sleep(100));
    if (ctx.key === 'throws') throw new Error('no');
  };

  it.each([
    ['throws', 'good', 0],
    ['good', 'throws', 0],
    ['hangs', 'good', 2_000],
  ])('of the handler %s serves the handler %s, %i ms later', async (first, second, delay) => {
    const { system, shop, run } = await setUp('0.3');
    script = buy;
    run(first);
    await system.advance(delay);
    run(second);
    await system.advance(2_000);
    expect(await shop.ask.list()).toEqual(['good']);
  });

  it('of a failed handler serves the main program, and lets no overlapping handler commit without its tell', async () => {
    const { system, shop, run, after } = await setUp('0.3');
    script = async (ctx, ...rest) => {
      if (ctx.key === 'slow') return buy(ctx, ...rest);
      cached = ctx.entity(Shop, 'shop');
      await ctx.sleep(10);
      throw new Error('no');
    };
    run('throws');
    expect(await after(900, system.entity(Buyer, 'slow').ask.run(shop))).toMatchObject({ code: 'TROUPE_REVOKED' });
    cached?.tell.add('main');
    expect(await shop.ask.list()).toEqual(['main']);
  });

  describe.each(['for the first time', 'again'])('that is cached %s', (when) => {
    it.each([
      ['throws', 'good', 'good'],
      ['good', 'throws', 'good'],
      ['throws', 'slow', 'slow'],
    ])('by the handler %s serves a different handler %s', async (first, second, kept) => {
      const { system, shop, run } = await setUp('0.3');
      const earlier = when === 'again' ? ['fills', 'reads'] : [];
      script = buy;
      for (const key of earlier) await Promise.all([run(key), system.advance(900)]);
      cached = undefined;
      run(first);
      await system.advance(1);
      watch(system.entity(Buyer, second).ask.other(shop));
      await system.advance(2_000);
      expect(await shop.ask.list()).toEqual([...earlier, kept]);
    });
  });

  it('that two running handlers share causes a warning', async () => {
    const { system, run, after, shop } = await setUp('0.3');
    script = buy;
    await after(900, system.entity(Buyer, 'first').ask.run(shop));
    cached = undefined;
    ['a', 'b', 'c'].forEach(run);
    await system.advance(900);
    expect(await shop.ask.list()).toEqual(['first', 'a', 'b', 'c']);
    expect(system.logs.filter(({ text }) => text?.includes('share a ref'))).toHaveLength(1);
  });

  it.each(['run', 'other'] as const)(
    'fails a second handler (%s) under troupe/durable, which would lose its tell',
    async (kind) => {
      await using system = testSystem({ defaults: '0.3' });
      await durable.start(system, { entities: [Shop, Buyer], storage: 'memory' });
      const run = (key: string) => watch(system.entity(Buyer, key).ask.run(system.entity(Shop, 'shop')));
      script = buy;
      if (kind === 'run') run('first');
      await system.advance(900);
      cached = undefined;
      run('throws');
      const call = watch(system.entity(Buyer, 'good').ask[kind](system.entity(Shop, 'shop')));
      await system.advance(900);
      expect(call.outcome).toMatchObject({ code: 'TROUPE_REVOKED' });
    },
  );

  it('of an actor joins the transaction of a handler', async () => {
    const { system, shop, run } = await setUp('0.3');
    script = buy;
    await (await system.spawn(Clerk)).ask.remember();
    ['throws', 'good'].forEach(run);
    await system.advance(900);
    expect(await shop.ask.list()).toEqual(['good']);
  });
});

describe.each(['0.3', '0.4'] as const)('an abandoned handler under the defaults of %s', (defaults) => {
  it.each(['an actor', 'a step'])('leaves the lock of %s behind it alone', async (holder) => {
    const { system, run, after } = await setUp(defaults);
    const locks = (await after(2_000, lock.start(system))) as lock.Locks;
    const sagas = await saga.start(system, { saga: Locking, storage: 'memory' });
    script = (ctx) => lockBehindLimiter(ctx, 'hangs');
    run('a');
    await system.advance(50);
    await after<unknown>(3_000, holder === 'a step' ? sagas.run('good') : (await system.spawn(Clerk)).ask.lock());
    expect(await after(50, Promise.all(['hangs', 'good'].map((key) => locks.isLocked(key))))).toEqual([false, true]);
  });

  it.each([true, false])('does not block the jobs after it (with their signals: %s)', async (hasSignal) => {
    const { system, shop } = await setUp(defaults);
    const queues = await queue.start(system, { queues: [Jobs], storage: 'memory' });
    const job = async (delay: number, signal: AbortSignal): Promise<void> => {
      await shop.ask.wait(delay, hasSignal ? { signal } : {});
    };
    queues.consume(Jobs, ({ payload, signal }) => limited(() => job(payload, signal)), { concurrency: 8 });
    await queues.enqueue(Jobs, 1_200);
    await system.advance(900);
    for (let n = 0; n < 5; n++) await queues.enqueue(Jobs, 1);
    await system.advance(5_000);
    expect(await queues.stats(Jobs)).toMatchObject({ completed: 5, dead: 1 });
  });

  it('loses its lock after the TTL, while the handler behind it keeps its own', async () => {
    const { system, run, after } = await setUp(defaults);
    const locks = (await after(2_000, lock.start(system))) as lock.Locks;
    script = async (ctx) => {
      const own = await lock.attach(ctx);
      await limited(() => own.lockAll([ctx.key], { ttl: 600 }));
      if (ctx.key === 'hangs') await never();
    };
    ['hangs', 'good'].forEach(run);
    const held = () => after(50, Promise.all(['hangs', 'good'].map((key) => locks.isLocked(key))));
    await system.advance(1_050);
    expect(await held()).toEqual([true, true]);
    await system.advance(2_000);
    expect(await held()).toEqual([false, true]);
  });

  it('of a saga loses its lock', async () => {
    const { system, after } = await setUp(defaults);
    const locks = (await after(2_000, lock.start(system))) as lock.Locks;
    await after(900, (await saga.start(system, { saga: Hanging, storage: 'memory' })).run());
    expect(await after(2_000, locks.isLocked('report'))).toBe(true);
    expect(await after(50, locks.isLocked('report'))).toBe(false);
  });
});
