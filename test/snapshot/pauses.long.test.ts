/** A snapshot does not stop the system. An actor waits only for its own state to be copied. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { Snapshots } from '@troupe/actors/host';
import { createSystem, defineActor, type Ref } from 'troupe';
import { messagesNotBegun } from 'troupe/snapshot';
import { expect, test } from 'vitest';
import { Keeper, type KeeperProtocol } from './fixtures/keeper.ts';

/** Counts copies of the listeners' states, in total and during a send. */
const seen = { isTaking: false, isTelling: false, copies: 0, whileTelling: 0 };

interface ListenerProtocol {
  hear(round: number): void;
}

const Listener = defineActor(import.meta, 'Listener', {
  init: () => ({
    heard: 0,
    get size() {
      seen.copies++;
      if (seen.isTelling) seen.whileTelling++;
      return 1;
    },
  }),
  on: {
    hear(state, round: number) {
      state.heard = round;
    },
  },
});

const Herald = defineActor(import.meta, 'Herald', {
  init: (listeners: readonly Ref<ListenerProtocol>[]) => ({ listeners, round: 0 }),
  on: {
    call(state, _payload: undefined, ctx) {
      state.round++;
      seen.isTelling = true;
      for (const listener of state.listeners) listener.tell.hear(state.round);
      seen.isTelling = false;
      if (seen.isTaking) (ctx.self as Ref<{ call(): void }>).tell.call();
    },
  },
});

test('actors handle messages while many others are copied', async () => {
  await using system = await createSystem();
  const large = Array.from({ length: 2_000 }, (_, index) => ({ index, text: `item ${index}` }));
  const count = 200;
  for (let at = 0; at < count; at++) await system.spawn(Keeper, large);
  const small = await system.spawn(Keeper, undefined, { name: 'small' });
  let answers = 0;
  let isTaking = true;
  const asking = (async () => {
    while (isTaking) {
      await small.ask.items();
      answers++;
      await new Promise((resolve) => setImmediate(resolve));
    }
  })();
  const snapshot = await system.snapshot();
  const during = answers;
  isTaking = false;
  await asking;
  expect(snapshot.actors).toHaveLength(count + 1);
  // One slice copies one or two actors. Copying all at once would allow only one or two replies.
  expect(during).toBeGreaterThan(20);
});

test('a sender does not wait for its receivers to be copied, and its later messages are not in the snapshot', async () => {
  await using system = await createSystem();
  const count = 2_000;
  const listeners = await Promise.all(Array.from({ length: count }, () => system.spawn(Listener)));
  const herald = await system.spawn(Herald, listeners);
  seen.isTaking = true;
  herald.tell.call();
  const second = new Promise((resolve) => setImmediate(resolve)).then(() => system.snapshot());
  const snapshots = await Promise.all([system.snapshot(), second]);
  seen.isTaking = false;
  expect(seen.copies).toBeGreaterThanOrEqual(snapshots.length * count);
  expect(seen.whileTelling).toBe(0);
  for (const snapshot of snapshots) {
    const states = snapshot.actors.map(({ state }) => state as { readonly round?: number; readonly heard?: number });
    const round = states.find((state) => state.round !== undefined)?.round;
    const waiting = [...messagesNotBegun(snapshot)].filter(({ kind }) => kind === 'hear');
    const last = new Map<unknown, number>();
    for (const { heard } of states) if (heard !== undefined) last.set(heard, (last.get(heard) ?? 0) + 1);
    // Each listener has handled or queued the sender's last recorded round, and none after it.
    expect(Math.max(...states.map(({ heard }) => heard ?? 0), ...waiting.map(({ payload }) => payload as number))).toBe(
      round,
    );
    expect((last.get(round) ?? 0) + waiting.filter(({ payload }) => payload === round).length).toBe(count);
  }
});

/** Resolvers that let the test resume actors at any time. */
const gates: (() => void)[] = [];

const Giver = defineActor(import.meta, 'Giver', {
  init: (to: Ref<KeeperProtocol>) => ({ to, given: 0 }),
  on: {
    async give(state, _payload: undefined, ctx) {
      // The actor appears to await this sleep, so it is not copied at the start of the snapshot.
      ctx.sleep(600_000).catch(() => {});
      await new Promise<void>((resolve) => gates.push(resolve));
      state.given++;
      state.to.tell.put(1);
    },
  },
});

test('a snapshot is retried if an external promise resumes an actor before it is copied', async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  const keeper = await system.spawn(Keeper);
  const count = 1_000;
  for (let at = 0; at < count; at++) (await system.spawn(Giver, keeper)).tell.give();
  while (gates.length < count) await nextTurn();
  const { takings } = system.kernel.use(Snapshots);
  const taking = system.snapshot();
  const [first] = takings.keys();
  while (takings.has(first as string)) {
    gates.shift()?.();
    gates.pop()?.();
    await nextTurn();
  }
  const snapshot = await taking;
  for (const open of gates) open();
  expect(snapshot.id).not.toBe(first);
  const { actors } = snapshot;
  const given = actors.filter(({ state }) => (state as { given?: number }).given === 1).length;
  const kept = actors.flatMap(({ state }) => (state as { items?: unknown[] }).items ?? []).length;
  expect(given).toBeGreaterThan(0);
  expect(kept + [...messagesNotBegun(snapshot)].length).toBe(given);
});

test('inbound messages are intercepted only while a snapshot is in progress', async () => {
  await using system = await createSystem({ nodes: 1 });
  const { arrivals } = system.kernel;
  const plain = arrivals.receive;
  await system.snapshot();
  expect(arrivals.receive).toBe(plain);
  // Interception lasts from the node's own recording until the marker from n1 arrives.
  let isTaking = true;
  let stands = false;
  const taking = system.snapshot().finally(() => {
    isTaking = false;
  });
  while (isTaking && !stands) {
    stands = arrivals.receive !== plain;
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(stands).toBe(true);
  await taking;
  expect(arrivals.receive).toBe(plain);
  await system.snapshot({ timeout: 0 }).catch(() => {});
  expect(arrivals.receive).toBe(plain);
});

const LARGE = 100_000;
const entries = (): (readonly [number, { readonly id: number }])[] =>
  Array.from({ length: LARGE }, (_, id) => [id, { id }] as const);

const Ledger = defineActor(import.meta, 'Ledger', {
  init: () => ({ byId: new Map(entries()), changes: 0 }),
  on: {
    change(state, id: number) {
      state.byId.set(id, { id: -id });
      return ++state.changes;
    },
  },
  hooks: {
    stopped(state) {
      state.byId.clear();
    },
  },
});

test('other actors run while a large state is copied, and messages to its actor wait', async () => {
  await using system = await createSystem();
  const large = await system.spawn(Ledger, undefined, { name: 'ledger' });
  const small = await system.spawn(Keeper);
  const taking = Promise.all([system.snapshot(), system.snapshot()]);
  for (let turn = 0; turn < 5; turn++) await nextTurn();
  const changed = Promise.all(Array.from({ length: 100 }, (_, at) => large.ask.change(at + 1)));
  let answers = 0;
  let isWaiting = true;
  changed.then(() => {
    isWaiting = false;
  });
  while (isWaiting) {
    await small.ask.items();
    answers++;
    await nextTurn();
  }
  // Copying all at once would allow only one or two replies.
  expect(answers).toBeGreaterThan(5);
  expect(await changed).toEqual(Array.from({ length: 100 }, (_, at) => at + 1));
  for (const snapshot of await taking) {
    const { state } = snapshot.actors.find(({ name }) => name === 'ledger') as { state: unknown };
    expect(state).toEqual({ byId: new Map(entries()), changes: 0 });
  }
});

test('an actor that is stopped while it is copied is recorded with its earlier state', async () => {
  await using system = await createSystem();
  const large = await system.spawn(Ledger);
  let isTaking = true;
  const taking = system.snapshot().finally(() => {
    isTaking = false;
  });
  for (let turn = 0; turn < 5; turn++) await nextTurn();
  expect(isTaking).toBe(true);
  await system.stop(large);
  const { actors } = await taking;
  expect(actors[0]?.state).toEqual({ byId: new Map(entries()), changes: 0 });
});
