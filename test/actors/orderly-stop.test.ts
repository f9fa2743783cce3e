import { createSystem, defineActor, defineTopic, type Ref, type RefOf } from 'troupe';
import { type TestSystem, testSystem } from 'troupe/testkit';
import { describe, expect, it } from 'vitest';
import { Clerk, counter, Rally } from './fixtures/clerk.ts';
import { onEveryHost, SILENT } from './hosts.ts';

const DISCARDED = 'TROUPE_MESSAGES_DISCARDED';

onEveryHost('an orderly stop', {}, (stage) => {
  const spawn = (done: Int32Array, options = {}) => stage.system.spawn(Clerk, done, { node: stage.here, ...options });

  it('handles earlier tells and asks, and no later ones', async () => {
    const done = counter();
    const clerk = await spawn(done, { shutdown: 60_000 });
    for (let n = 0; n < 20; n++) clerk.tell.work(1);
    const earlier = clerk.ask.work(1, { timeout: 60_000 });
    const stopped = stage.system.stop(clerk);
    clerk.tell.work(0);
    const later = clerk.ask.work(0, { timeout: 60_000 }).catch(({ code }) => code);
    await stopped;
    expect([done[0], await earlier, await later]).toEqual([21, 21, 'TROUPE_DEAD_REF']);
  });

  it('lets children on any node handle what their parent has passed on', async () => {
    const done = counter();
    const clerk = await spawn(done, { shutdown: 60_000 });
    await clerk.ask.hire(stage.there);
    for (let n = 0; n < 50; n++) clerk.tell.delegate(1);
    await stage.system.stop(clerk);
    expect(done[0]).toBe(50);
  });

  it('continues with the earlier messages after one of them has failed the actor', async () => {
    const done = counter();
    const clerk = await spawn(done, { shutdown: 60_000 });
    clerk.tell.crash();
    clerk.tell.work(1);
    await stage.system.stop(clerk);
    expect(done[0]).toBe(1);
  });

  it('rejects with the number of earlier tells that it has discarded', async () => {
    const quick = await spawn(counter(), { shutdown: 500 });
    quick.tell.work(600_000);
    for (let n = 0; n < 3; n++) quick.tell.work(0);
    await expect(stage.system.stop(quick)).rejects.toMatchObject({
      code: DISCARDED,
      data: { count: 4, actors: [`${quick}`] },
    });
    await expect(quick.ask.work(0)).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
  });
});

describe.each(['inline', 2] as const)('disposing a system with nodes: %s', (nodes) => {
  const create = (drainTimeout = 60_000) => createSystem({ nodes, logger: SILENT, handleSigterm: false, drainTimeout });
  const options = { shutdown: 60_000 };

  it('handles earlier tells, and what they pass on to actors that stop later', async () => {
    const done = counter();
    {
      await using system = await create();
      const last = await system.spawn(Clerk, done, options);
      const first = await system.spawn(Clerk, done, options);
      await first.ask.hire(undefined);
      for (let n = 0; n < 100; n++) first.tell.forward(last);
      for (let n = 0; n < 100; n++) first.tell.delegate(0);
    }
    expect(done[0]).toBe(200);
  });

  it('names the actors of an endless exchange, and the remedies', async () => {
    const system = await create(100);
    const [ping, pong] = [await system.spawn(Rally, undefined, options), await system.spawn(Rally, undefined, options)];
    for (let ball = 0; ball < 10; ball++) ping.tell.hit(pong);
    const { code, message } = await system.close().catch((error) => error);
    expect(code).toBe(DISCARDED);
    expect(message).toMatch(/tells to .*Rally#.* were not handled.*drainTimeout.*ctx\.isStopping.*discard: true/);
  });

  it('rejects if earlier tells are discarded, and has stopped all the same', async () => {
    const system = await create(100);
    const clerk = await system.spawn(Clerk, counter());
    for (let n = 0; n < 3; n++) clerk.tell.work(600_000);
    await expect(system[Symbol.asyncDispose]()).rejects.toMatchObject({ code: DISCARDED, data: { count: 3 } });
    expect((await system.whenEnded).kind).toBe('shutdown');
  });
});

const Waiter = defineActor(import.meta, 'Waiter', {
  init: (shared: Int32Array) => ({ shared }),
  hooks: { stopped: ({ shared }) => void Atomics.add(shared, 0, 1) },
  on: {
    async poll(_state, _none: undefined, ctx) {
      while (!ctx.signal.aborted) await ctx.sleep(10);
    },
    async write({ shared }, delay: number, ctx) {
      const { signal } = ctx;
      await ctx.sleep(delay);
      if (!signal.aborted) Atomics.add(shared, 0, 10);
    },
    hang: () => new Promise<void>(() => {}),
    sleep: (_state, delay: number, ctx) => ctx.sleep(delay),
    putAside: (_state, _none: undefined, ctx) => ctx.stash(),
    stop: async (_state, ref: Ref<unknown>, ctx) => await ctx.stop(ref),
    askToStop: async (_state, other: Ref<{ stop(ref: Ref<unknown>): void }>, ctx) => await other.ask.stop(ctx.self),
    link: (_state, other: Ref<unknown>, ctx) => ctx.link(other),
    save: ({ shared }, delay: number, ctx) =>
      ctx.later(() => ctx.sleep(delay), { done: () => Atomics.add(shared, 0, 10) }),
  },
});

describe('in virtual time', () => {
  const waiter = (system: TestSystem, shared = counter()) => system.spawn(Waiter, shared);

  it('lets the last handler finish although it has read its signal', async () => {
    await using system = testSystem();
    const shared = counter();
    const ref = await waiter(system, shared);
    ref.tell.write(1_000);
    await system.settle();
    const stopped = system.stop(ref);
    await system.advance(1_000);
    await stopped;
    expect(shared[0]).toBe(11);
  });

  it('interrupts a loop that watches its signal after the shutdown time, and reports it', async () => {
    await using system = testSystem();
    const hooks = counter();
    const ref = await waiter(system, hooks);
    ref.tell.poll();
    const stopped = system.stop(ref).catch(({ code }) => code);
    await system.advance(5_000);
    expect([await stopped, hooks[0]]).toEqual([DISCARDED, 1]);
  });

  it('counts a tell whose handler sleeps beyond the shutdown time', async () => {
    await using system = testSystem();
    const ref = await waiter(system);
    ref.tell.sleep(60_000);
    const stopped = system.stop(ref).catch((error) => error);
    await system.advance(5_000);
    expect(await stopped).toMatchObject({ code: DISCARDED, data: { count: 1 } });
  });

  it('counts a tell whose handler is revoked', async () => {
    const system = testSystem();
    (await waiter(system)).tell.hang();
    await expect(system[Symbol.asyncDispose]()).rejects.toMatchObject({ code: DISCARDED, data: { count: 1 } });
  });

  it('runs the stopped hook although the earlier messages have used up the time', async () => {
    await using system = testSystem();
    const hooks = counter();
    const ref = await waiter(system, hooks);
    for (let n = 0; n < 5; n++) ref.tell.sleep(2_000);
    const stopped = system.stop(ref).catch(({ data }) => data);
    await system.advance(5_000);
    expect([await stopped, hooks[0]]).toMatchObject([{ count: 3 }, 1]);
  });

  it('waits for the work of ctx.later that an earlier tell has begun', async () => {
    await using system = testSystem();
    const shared = counter();
    const ref = await waiter(system, shared);
    ref.tell.save(1_000);
    const stopped = system.stop(ref);
    await system.advance(1_100);
    await stopped;
    expect(shared[0]).toBe(11);
  });

  it('counts stashed tells as discarded, but not asks, whose callers get an error', async () => {
    await using system = testSystem();
    const ref = await waiter(system);
    ref.tell.putAside();
    const asked = ref.ask.putAside(undefined, { timeout: 60_000 }).catch(({ code }) => code);
    const stopped = system.stop(ref).catch((error) => error);
    await system.advance(5_000);
    expect(await stopped).toMatchObject({ code: DISCARDED, data: { count: 1 } });
    expect(await asked).toBe('TROUPE_DEAD_REF');
  });

  it('reports discarded tells to the caller of a disposal, and not as an unhandled rejection', async () => {
    const system = testSystem();
    const ref = await waiter(system);
    for (let n = 0; n < 3; n++) ref.tell.sleep(60_000);
    await expect(system[Symbol.asyncDispose]()).rejects.toMatchObject({ code: DISCARDED, data: { count: 3 } });
  });

  it('does not wait for an actor that is waiting for the caller of the stop', async () => {
    await using system = testSystem();
    const hooks = counter();
    const [target, stopper] = [await waiter(system, hooks), await waiter(system)];
    target.tell.askToStop(stopper);
    await system.settle();
    expect(hooks[0]).toBe(1);
  });

  it('lets the work of ctx.later finish before an actor follows a linked one', async () => {
    await using system = testSystem();
    const shared = counter();
    const [follower, other] = [await waiter(system, shared), await waiter(system)];
    await follower.ask.link(other);
    follower.tell.save(1_000);
    await system.stop(other);
    await system.advance(1_000);
    expect(shared[0]).toBe(11);
  });

  it('lets an actor handle earlier messages before it follows a linked actor', async () => {
    await using system = testSystem();
    const hooks = counter();
    const [follower, other] = [await waiter(system, hooks), await waiter(system)];
    await follower.ask.link(other);
    const answers = Promise.all([follower.ask.sleep(100), follower.ask.sleep(100)]);
    await system.stop(other);
    await system.advance(200);
    expect([await answers, hooks[0]]).toEqual([[undefined, undefined], 1]);
  });
});

const CHANGED = defineTopic<number>('changed');

const Store = defineActor(import.meta, 'Store', {
  init: () => ({ puts: 0, notes: [] as number[] }),
  on: {
    put: (state, _none: undefined, ctx) => ctx.publish(CHANGED, ++state.puts),
    note: ({ notes }, key: number) => void notes.push(key),
    get: ({ puts, notes }) => ({ puts, last: notes.at(-1) }),
  },
});

const Index = defineActor(import.meta, 'Index', {
  init: (store: RefOf<typeof Store>) => ({ store, handled: 0, behindMost: 0, overtaken: 0 }),
  mailbox: { capacity: 20 },
  hooks: { started: (_state, ctx) => ctx.subscribe(CHANGED, 'changed') },
  on: {
    async changed(state, key: number, ctx) {
      await ctx.sleep(1);
      state.store.tell.note(key);
      const { puts, last } = await state.store.ask.get();
      if (last !== key) state.overtaken++;
      state.behindMost = Math.max(state.behindMost, puts - ++state.handled);
    },
    report: ({ handled, behindMost, overtaken }) => ({ handled, behindMost, overtaken }),
  },
});

it('a paused publisher answers the subscriber that it waits for, and stays paused for others', async () => {
  await using system = testSystem();
  const store = await system.spawn(Store);
  const index = await system.spawn(Index, store);
  for (let n = 0; n < 500; n++) store.tell.put();
  await system.advance(60_000);
  const { handled, behindMost, overtaken } = await index.ask.report();
  expect([handled, overtaken]).toEqual([500, 0]);
  expect(behindMost).toBeLessThan(50);
});
