import { expect, test, vi } from 'vitest';
import { defineActor } from '../api/definition.ts';
import { type Cell, Flag } from '../cell/cell.ts';
import type { Ending } from '../lifecycle/ending.ts';
import { KILLED } from '../lifecycle/reason.ts';
import { testSystem } from '../testkit/index.ts';
import { ActorAddress } from './actor-address.ts';
import { Snapshots } from './snapshots.ts';
import type { ActorSnapshot } from './system-snapshot.ts';

interface OtherSleeper {
  readonly ask: { sleep(delay: number): Promise<void> };
}

const Sleeper = defineActor(import.meta, 'snapshot-sleeper', {
  init: () => ({ slept: 0 }),
  on: {
    async sleep(state, delay: number, ctx) {
      await ctx.sleep(delay);
      state.slept += delay;
    },
    later(_state, delay: number, ctx) {
      ctx.after(delay, 'sleep', 1);
    },
    async *numbers() {
      for (let number = 0; ; number++) yield number;
    },
    async ask(_state, other: OtherSleeper) {
      await other.ask.sleep(1_000);
    },
    /** Asks from unawaited work. */
    async askLater(_state, other: OtherSleeper, ctx) {
      void ctx.sleep(10).then(() => other.ask.sleep(1_000));
    },
    leaveAndFail(_state, other: OtherSleeper) {
      other.ask.sleep(1_000).catch(() => {});
      throw new Error('on purpose');
    },
    async holdWhatIsNoData(state) {
      Object.assign(state, { run() {} });
      await new Promise(() => {});
    },
  },
});

test('a test system takes a snapshot without advancing virtual time', async () => {
  await using system = testSystem();
  const sleeper = await system.spawn(Sleeper);
  sleeper.tell.later(500);
  await system.advance(200);
  const before = system.now;
  const { actors } = await system.snapshot();
  expect(system.now).toBe(before);
  expect(actors[0]?.timers).toMatchObject([{ kind: 'sleep', payload: 1, left: 300 }]);
});

test('a snapshot lists a suspended actor with its message and asks, and also a streaming actor', async () => {
  await using system = testSystem();
  const [asker, asked, streamer] = [
    await system.spawn(Sleeper),
    await system.spawn(Sleeper),
    await system.spawn(Sleeper),
  ];
  asker.tell.ask(asked as never);
  const numbers = streamer.stream.numbers();
  await numbers.next();
  const { actors, suspended } = await system.snapshot();
  expect(suspended.map(({ why }) => why)).toEqual(['it awaits', 'it awaits', 'it streams']);
  expect(actors[0]?.asks).toMatchObject([{ kind: 'sleep', left: 5_000, target: { id: actors[1]?.id } }]);
  expect(actors[1]?.serving).toMatchObject({
    kind: 'sleep',
    payload: 1_000,
    wants: 'an answer',
    sender: { id: actors[0]?.id },
  });
  await numbers.return?.();
});

test('whenIdle waits on the clock of the system', async () => {
  await using system = testSystem();
  const sleeper = await system.spawn(Sleeper);
  sleeper.tell.sleep(300);
  await system.settle();
  const taking = system.snapshot({ whenIdle: true });
  await system.advance(400);
  expect((await taking).actors[0]?.state).toEqual({ slept: 300 });
});

test('an aborted snapshot leaves no async hooks enabled', async () => {
  await using system = testSystem();
  const { scope } = system.kernel.host;
  const watching = new Set<object>();
  vi.spyOn(scope, 'watch').mockImplementation(() => {
    const watch = {};
    watching.add(watch);
    return () => watching.delete(watch);
  });
  (await system.spawn(Sleeper)).tell.sleep(300);
  await system.snapshot();
  expect(scope.watch).toHaveBeenCalled();
  (await system.spawn(Sleeper, undefined, { shutdown: 'kill' })).tell.holdWhatIsNoData();
  await system.settle();
  await expect(system.snapshot()).rejects.toMatchObject({ data: { reason: 'a value that can’t be copied' } });
  expect(watching.size).toBe(0);
});

test('an actor with an unawaited ask counts as suspended, unless it has failed since', async () => {
  await using system = testSystem();
  const [left, failed, asked] = [
    await system.spawn(Sleeper, undefined, { name: 'left' }),
    await system.spawn(Sleeper),
    await system.spawn(Sleeper, undefined, { name: 'asked' }),
  ];
  left.tell.askLater(asked as never);
  await system.advance(20);
  failed.tell.leaveAndFail(asked as never);
  await system.advance(20);
  // Its next incarnation handles a message.
  failed.tell.later(10_000);
  await system.settle();
  const { suspended } = await system.snapshot();
  expect(suspended.map(({ actor, why }) => [actor, why])).toEqual([
    ['main/left', 'it did not await'],
    ['main/asked', 'it awaits'],
  ]);
  await system.advance(2_000);
  expect((await system.snapshot()).suspended).toEqual([]);
});

test('whenIdle stops retrying if the system stops just after an attempt fails', async () => {
  const system = testSystem();
  (await system.spawn(Sleeper)).tell.sleep(300);
  const taking = system.snapshot({ whenIdle: true });
  const snapshots = system.kernel.use(Snapshots);
  while (snapshots.takings.size === 0) await Promise.resolve();
  for (const one of snapshots.takings.values()) one.abort('an actor is suspended', '', 0);
  system.kernel.close();
  await expect(taking).rejects.toMatchObject({ data: { reason: 'the end of the system' } });
});

test('timers in a restored system fire at the times they would have', async () => {
  const snapshot = await (async () => {
    await using system = testSystem();
    const sleeper = await system.spawn(Sleeper);
    sleeper.tell.later(500);
    await system.advance(200);
    return await system.snapshot();
  })();
  await using system = testSystem();
  await system.restore(snapshot);
  await system.advance(299);
  expect((await system.snapshot()).actors[0]?.timers).toHaveLength(1);
  await system.advance(10);
  expect((await system.snapshot()).actors[0]).toMatchObject({ timers: [], state: { slept: 1 } });
});

const Linked = defineActor(import.meta, 'snapshot-linked', {
  init: () => ({ heard: [] as string[] }),
  on: {
    link(_state, other: object, ctx) {
      ctx.link(other as never);
    },
    monitor(_state, other: object, ctx) {
      ctx.monitor(other as never);
    },
  },
  signals: {
    exit: (state, { reason }) => void state.heard.push(`exit: ${reason.kind}`),
    down: (state) => void state.heard.push('down'),
  },
});

test('links and monitors are notified about an actor that is not restored because its supervisor had stopped', async () => {
  const snapshot = await (async () => {
    await using system = testSystem();
    const orphan = await system.spawn(Linked);
    for (const kind of ['link', 'monitor'] as const) (await system.spawn(Linked)).tell[kind](orphan);
    await system.settle();
    return await system.snapshot();
  })();
  const [orphan, ...others] = snapshot.actors as [ActorSnapshot, ...ActorSnapshot[]];
  // Its supervisor had stopped, and the request to stop it was in flight.
  const parent = new ActorAddress(orphan.node, 1_000, orphan.definition, undefined);
  await using system = testSystem();
  await system.restore({ ...snapshot, actors: [{ ...orphan, parent }, ...others] });
  await system.settle();
  const { actors } = await system.snapshot();
  expect(actors.map(({ state }) => state)).toEqual([{ heard: ['exit: shutdown'] }, { heard: ['down'] }]);
});

const Newcomer = defineActor(import.meta, 'snapshot-newcomer', { init: () => ({ coins: 0 }), on: {} });

const Holder = defineActor(import.meta, 'snapshot-holder', {
  init: () => ({ coins: 1 }),
  on: {
    take(state, coins: number, ctx) {
      state.coins += coins;
      void ctx.spawn(Newcomer);
    },
    leaveTo(state, heir: Purse, ctx) {
      heir.tell.take(state.coins);
      state.coins = 0;
      void ctx.stop();
    },
    takeTime: () => new Promise<void>(() => {}),
  },
});

const Family = defineActor(import.meta, 'snapshot-family', {
  init: () => ({ coins: 1 }),
  on: { raise: (_state, count: number, ctx) => Promise.all(Array.from({ length: count }, () => ctx.spawn(Holder))) },
});

interface Purse {
  readonly cell: Cell;
  readonly tell: { take(coins: number): void; leaveTo(heir: Purse): void; takeTime(): void };
}

const coinsIn = ({ actors }: { readonly actors: readonly ActorSnapshot[] }): number =>
  actors.reduce((sum, { state, mailbox }) => {
    const coming = mailbox.filter(({ kind }) => kind === 'take').map(({ payload }) => payload as number);
    return coming.reduce((more, coins) => more + coins, sum + (state as { readonly coins: number }).coins);
  }, 0);

test('a snapshot has exactly the actors that existed at the instant, even if actors stop and start during the sweep', async () => {
  await using system = testSystem();
  const families: Purse[][] = [];
  for (let family = 0; family < 4; family++)
    families.push((await (await system.spawn(Family)).ask.raise(10)) as unknown as Purse[]);
  const heir = families[3]?.[5] as Purse;
  const leaving = families.slice(1).flat();
  // Its siblings stop after it.
  families[0]?.[9]?.tell.takeTime();
  await system.settle();
  const { host } = system.kernel;
  const { ending } = system.kernel.lifecycle as unknown as { readonly ending: Ending };
  let slices = 0;
  host.buggify = (label) => {
    if (label !== 'one actor a slice of a snapshot') return false;
    const next = leaving[slices++];
    if (next !== undefined && next !== heir) next.tell.leaveTo(heir);
    // Forcibly end a parent and its descendants.
    if (slices === 3) ending.finish(families[0]?.[0]?.cell.parent as Cell, KILLED);
    return true;
  };
  const taken = await system.snapshot();
  expect(slices).toBeGreaterThan(10);
  expect([taken.actors.length, coinsIn(taken)]).toEqual([44, 44]);
});

test('snapshots after an aborted one are complete, even after more aborts than there are mark bits', async () => {
  await using system = testSystem();
  // More actors than are unmarked in one slice.
  await (await system.spawn(Family)).ask.raise(5_000);
  const { host } = system.kernel;
  const snapshots = system.kernel.use(Snapshots);
  let slices = 0;
  host.buggify = (label) => {
    if (label !== 'one actor a slice of a snapshot' || slices > 2) return false;
    if (slices++ === 2) for (const one of snapshots.takings.values()) one.abort('timed out', '', 0);
    return true;
  };
  for (let round = 0; round < 12; round++) {
    slices = 0;
    await expect(system.snapshot()).rejects.toMatchObject({ data: { reason: 'timed out' } });
    const taken = await system.snapshot();
    expect([taken.actors.length, coinsIn(taken)]).toEqual([5_001, 5_001]);
  }
});

test('a copy that fails at the instant leaves no marks on other suspended actors, which appear once in the next snapshot', async () => {
  await using system = testSystem();
  const [sleeper, holder] = [await system.spawn(Sleeper), await system.spawn(Holder, undefined, { shutdown: 'kill' })];
  sleeper.tell.holdWhatIsNoData();
  holder.tell.takeTime();
  await system.settle();
  await expect(system.snapshot()).rejects.toMatchObject({ data: { reason: 'a value that can’t be copied' } });
  system.stop(sleeper).catch(() => {});
  await system.advance(10_000);
  expect((await system.snapshot()).actors).toHaveLength(1);
});

let proceed = (): void => {};
const Interrupted = defineActor(import.meta, 'snapshot-interrupted', {
  init: () => ({ text: '' }),
  on: {
    async sleep(_state, delay: number, ctx) {
      await ctx.sleep(delay);
    },
    /** May have a sleep pending, but is resumed by another promise. */
    async doze(state, delay: number, ctx) {
      ctx.sleep(delay).catch(() => {});
      await new Promise<void>((resolve) => {
        proceed = resolve;
      });
      state.text = 'awake';
    },
    grow(state) {
      state.text = 'x'.repeat(100_000);
    },
    /** Registers a pending wait, as an unawaited read of a remote stream does. */
    read(_state, _: undefined, ctx) {
      proceed = ctx.whenUnwanted(() => {});
    },
  },
  hooks: {
    stopped: () =>
      new Promise<void>((resolve) => {
        proceed = resolve;
      }),
  },
});

test.each([
  [false, ['it stops']],
  [true, []],
])(
  'an actor that was stopping at the instant counts as suspended, even if it stops before it is copied',
  async (whenIdle, why) => {
    await using system = testSystem();
    const stopping = await system.spawn(Interrupted);
    await system.spawn(Holder);
    void system.stop(stopping);
    await system.settle();
    system.kernel.host.buggify = (label) => {
      proceed();
      return label === 'one actor a slice of a snapshot';
    };
    const taking = system.snapshot({ whenIdle });
    await system.advance(100);
    const { actors, suspended } = await taking;
    expect([actors.length, suspended.map((one) => one.why)]).toEqual([1 + why.length, why]);
  },
);

test('an actor that was reading a stream at the instant counts as suspended, even if the stream ends before it is copied', async () => {
  await using system = testSystem();
  const reading = await system.spawn(Interrupted);
  await system.spawn(Holder);
  reading.tell.read();
  await system.settle();
  system.kernel.host.buggify = (label) => {
    queueMicrotask(proceed);
    return label === 'one actor a slice of a snapshot';
  };
  expect((await system.snapshot()).suspended).toMatchObject([{ why: 'it did not await' }]);
});

test('a snapshot is aborted only once when a handler resumes early, so later snapshots do not share an encoder', async () => {
  await using system = testSystem();
  const [dozing, asleep, large] = [
    await system.spawn(Interrupted),
    await system.spawn(Interrupted),
    await system.spawn(Interrupted),
  ];
  large.tell.grow();
  dozing.tell.doze(1_000);
  asleep.tell.sleep(1_000);
  await system.settle();
  let slices = 0;
  system.kernel.host.buggify = (label) => {
    if (label === 'one actor a slice of a snapshot') slices++;
    // The actor receives a message while it is being copied incrementally.
    if (slices === 1) large.tell.grow();
    if (slices === 2) proceed();
    return label.startsWith('one ');
  };
  await system.snapshot();
  system.kernel.host.buggify = () => false;
  const both = await Promise.all([system.snapshot(), system.snapshot()]);
  expect(both.map(({ actors }) => actors.length)).toEqual([3, 3]);
});

const Nested = defineActor(import.meta, 'snapshot-nested', {
  init: () => ({}),
  on: { raise: async (_state, _: undefined, ctx): Promise<unknown> => await ctx.spawn(Nested as never) },
});

test('a forcibly ended actor can have a tree below it that is deeper than the call stack', async () => {
  await using system = testSystem();
  const { ending } = system.kernel.lifecycle as unknown as { readonly ending: Ending };
  const top = (await system.spawn(Nested)) as unknown as { readonly cell: Cell };
  let lowest = top as typeof top & { readonly ask: { raise(): Promise<unknown> } };
  for (let depth = 0; depth < 20_000; depth++) lowest = (await lowest.ask.raise()) as typeof lowest;
  ending.finish(top.cell, KILLED);
  await system.settle();
  expect(lowest.cell.flags & Flag.Stopped).toBe(Flag.Stopped);
});

const Text = defineActor(import.meta, 'snapshot-text', {
  init: (length: number) => ({ text: 'x'.repeat(length) }),
  on: { length: ({ text }) => text.length },
});

test('no actor stays paused after a snapshot exceeds maxBytes, whatever the limit', async () => {
  await using system = testSystem();
  const large = (await system.spawn(Text, 100_000)) as unknown as { readonly cell: Cell };
  // These actors are copied before the large one.
  await (await system.spawn(Family)).ask.raise(1_000);
  system.kernel.host.buggify = (label) => label === 'one step a slice of a snapshot';
  for (let maxBytes = 10_000; maxBytes <= 20_000; maxBytes += 1_000) {
    await expect(system.snapshot({ maxBytes })).rejects.toMatchObject({ data: { reason: 'more bytes than allowed' } });
    await system.settle();
    expect([maxBytes, large.cell.flags & Flag.Copying]).toEqual([maxBytes, 0]);
  }
});

test('concurrent snapshots aborted by an early resumption are all retried, although their marks are not yet cleared', async () => {
  await using system = testSystem();
  // More actors than are unmarked in one slice.
  await (await system.spawn(Family)).ask.raise(5_000);
  (await system.spawn(Interrupted, undefined, { shutdown: 'kill' })).tell.doze(100_000);
  (await system.spawn(Interrupted, undefined, { shutdown: 'kill' })).tell.sleep(100_000);
  await system.settle();
  let slices = 0;
  system.kernel.host.buggify = (label) => {
    if (label !== 'one actor a slice of a snapshot') return false;
    // By now all snapshots have started.
    if (++slices === 6) queueMicrotask(proceed);
    return slices <= 6;
  };
  const taking = Promise.all(Array.from({ length: 6 }, () => system.snapshot()));
  await system.advance(1_000);
  expect((await taking).map(({ actors }) => actors.length)).toEqual(Array(6).fill(5_003));
});

test('an actor that the application adds to a snapshot does not share its id with a later actor', async () => {
  const snapshot = await (async () => {
    await using system = testSystem();
    await system.spawn(Holder);
    return await system.snapshot();
  })();
  const [holder] = snapshot.actors as [ActorSnapshot];
  await using system = testSystem();
  await system.restore({ ...snapshot, actors: [holder, { ...holder, id: holder.id + 2 }] });
  for (let count = 0; count < 3; count++) await system.spawn(Holder);
  const { actors } = await system.snapshot();
  expect(new Set(actors.map(({ id }) => id)).size).toBe(5);
});

const Resuming = defineActor(import.meta, 'snapshot-resuming', {
  init: () => ({}),
  resume() {},
  on: {
    async sleep(_state, delay: number, ctx) {
      await ctx.sleep(delay);
    },
    async *numbers(_state, delay: number, ctx) {
      try {
        for (let number = 0; ; number++) {
          yield number;
          await ctx.sleep(delay);
        }
      } finally {
        await ctx.sleep(1_000);
      }
    },
  },
});

test.each([
  ['a handler', 0],
  ['a step', 1_000],
  ['its finally block', -1],
])('a streaming actor cannot be restored, even if it has resume and is suspended in %s', async (_, delay) => {
  const snapshot = await (async () => {
    await using system = testSystem();
    const streamer = await system.spawn(Resuming);
    const numbers = streamer.stream.numbers(Math.abs(delay));
    await numbers.next();
    if (delay === 0) streamer.tell.sleep(1_000);
    if (delay < 0) void numbers.return?.();
    await system.settle();
    return await system.snapshot();
  })();
  expect(snapshot.suspended).toMatchObject([{ why: 'it streams' }]);
  await using system = testSystem();
  await expect(system.restore(snapshot)).rejects.toMatchObject({ code: 'TROUPE_SNAPSHOT_SUSPENDED' });
});
