import { getEventListeners } from 'node:events';
import { expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

const Watcher = defineActor(import.meta, 'Watcher', {
  init: () => ({ heard: [] as (number | string)[] }),
  mailbox: { capacity: 2 },
  hooks: { started: (_state, ctx) => ctx.watch('watched', 'offers') },
  on: {
    offers(state, refs: readonly Ref<unknown>[]) {
      state.heard.push(refs.length);
    },
    nap: (_state, milliseconds: number, ctx) => ctx.sleep(milliseconds),
    take(state, text: string) {
      state.heard.push(text);
    },
    heard: (state) => state.heard,
  },
});
const Offered = defineActor(import.meta, 'Offered', { init: () => ({}), on: {} });

it('a watcher whose mailbox was full during changes receives the current list', async () => {
  await using system = testSystem();
  const [first, second] = [
    await system.spawn(Offered, undefined, { offer: 'watched' }),
    await system.spawn(Offered, undefined, { offer: 'watched' }),
  ];
  const watcher = await system.spawn(Watcher);
  await system.settle();
  watcher.tell.nap(10);
  await system.settle();
  for (const text of ['a', 'b']) watcher.tell.take(text);
  for (const gone of [first, second]) await system.stop(gone);
  await system.advance(10);
  expect(await watcher.ask.heard()).toEqual([2, 'a', 'b', 0]);
  expect(system.deadLetters.list()).toEqual([]);
});

it('unwatch also unregisters the watch from its signal and its incarnation', async () => {
  await using system = testSystem();
  const { signal } = new AbortController();
  const Passing = defineActor(import.meta, 'Passing', {
    init: () => ({}),
    on: {
      offers: (_state, _refs: readonly Ref<unknown>[]) => {},
      look(_state, key: string, ctx) {
        ctx.watch(key, 'offers', { signal });
        ctx.unwatch(key);
      },
    },
  });
  const passing = await system.spawn(Passing);
  for (const key of ['a', 'b']) await passing.ask.look(key);
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});

it('thousands of simultaneous changes are reported in a few lists, and the last is correct', async () => {
  const COUNT = 2_000;
  await using system = testSystem();
  const lists: number[] = [];
  system.watch('watched', (refs) => void lists.push(refs.length));
  const offered = await Promise.all(
    Array.from({ length: COUNT }, () => system.spawn(Offered, undefined, { offer: 'watched' })),
  );
  await system.advance(COUNT);
  expect(lists.at(-1)).toBe(COUNT);
  await Promise.all(offered.map((ref) => system.stop(ref)));
  await system.advance(COUNT);
  expect(lists.at(-1)).toBe(0);
  expect(lists.length).toBeLessThan(COUNT / 10);
});
