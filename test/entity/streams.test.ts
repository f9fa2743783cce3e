/** Tests the streams of entities under virtual time. */

import { defineEntity } from 'troupe/entity';
import { expect, expectTypeOf, it } from 'vitest';
import { start, watch } from './fixtures/kit.ts';

let open = 0;

const Room = defineEntity(import.meta, 'Room', {
  init: () => ({ lines: [] as string[] }),
  idle: 1_000,
  on: {
    say: (state, line: string) => state.lines.push(line),
    shout: (_state, line: string, ctx) => ctx.emit(line),
    async *shouts(_state, _none: undefined, ctx) {
      yield* ctx.events<string>();
    },
    async *history(state, ending?: 'throw' | 'function') {
      yield* state.lines;
      if (ending === 'throw') throw new RangeError('no more');
      if (ending === 'function') yield (() => {}) as never;
    },
    async *follow(_state, _none: undefined, ctx) {
      open++;
      try {
        for await (const { lines } of ctx.changes()) yield lines.join('');
      } finally {
        open--;
      }
    },
  },
});

async function room() {
  const kit = await start([Room]);
  const ref = kit.system.entity(Room, 'lobby');
  await ref.ask.say('a');
  return { ...kit, ref };
}

const item = (value: string) => ({ done: false, value });

it('streams the saved state, and then ends with the result of its handler', async () => {
  const { ref } = await room();
  watch(ref.ask.say('b'));
  const read = async (ending?: 'throw' | 'function') => {
    const lines = [];
    for await (const line of ref.stream.history(ending)) lines.push(line);
    expectTypeOf(lines).toEqualTypeOf<string[]>();
    return lines;
  };
  expect(await read()).toEqual(['a', 'b']);
  await expect(read('throw')).rejects.toThrow(RangeError);
  await expect(read('function')).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
});

it('yields a change only once it is saved, and lets a slow reader skip to the latest', async () => {
  const { system, disk, ref } = await room();
  await using stream = ref.stream.follow();
  expect(await stream.next()).toEqual(item('a'));
  const release = disk.hold();
  watch(ref.ask.say('b'));
  const next = watch(stream.next());
  await system.settle();
  expect(next.outcome).toBe('pending');
  release();
  await system.settle();
  expect(next.outcome).toEqual(item('ab'));
  for (const line of 'cde') await ref.ask.say(line);
  expect(await stream.next()).toEqual(item('abcde'));
});

it('starts before a call that follows its first read, also behind an earlier call', async () => {
  const { ref } = await room();
  const [earlier, stream] = [ref.stream.history(), ref.stream.shouts()];
  const shouted = Promise.withResolvers<void>();
  Object.assign(earlier, { onRead: () => watch(ref.ask.say('b')) });
  Object.assign(stream, { onRead: () => shouted.resolve(ref.ask.shout('first')) });
  const reads = Promise.all([earlier.next(), stream.next()]);
  await shouted.promise;
  await ref.ask.shout('second');
  expect(await reads).toEqual([item('a'), item('first')]);
});

it('keeps the entity active until the reader leaves', async () => {
  const { system, ref, active } = await room();
  const controller = new AbortController();
  const stream = ref.stream.follow(undefined, { signal: controller.signal });
  await stream.next();
  const next = watch(stream.next());
  await system.advance(600_000);
  expect([await active(), open, next.outcome]).toEqual([1, 1, 'pending']);
  controller.abort();
  await system.advance(2_000);
  expect([await active(), open, next.outcome]).toMatchObject([0, 0, { name: 'AbortError' }]);
});

it('closes a stream that is no longer read', async () => {
  const { system, ref, active } = await room();
  await ref.stream.follow().next();
  await system.advance(310_000);
  expect([await active(), open]).toEqual([0, 0]);
});

it('ends with TROUPE_ENTITY_MOVED when the entity loses its shard, and can be opened again', async () => {
  const { disk, ref, after } = await room();
  const stream = ref.stream.follow();
  await stream.next();
  disk.nextSave = () => Promise.reject(new Error('disk full'));
  watch(ref.ask.say('lost'));
  expect(await after(100, stream.next())).toMatchObject({ code: 'TROUPE_ENTITY_MOVED' });
  await using again = ref.stream.follow();
  expect(await again.next()).toEqual(item('a'));
});

it('ends with TROUPE_STOPPED when the system drains, and cannot be opened again', async () => {
  const { system, ref } = await room();
  const stream = ref.stream.follow();
  await stream.next();
  const first = stream.next();
  const outcomes = [first, first.catch(() => ref.stream.follow().next())].map(watch);
  expect((await system.drain()).isComplete).toBe(true);
  const stopped = { outcome: { code: 'TROUPE_STOPPED' } };
  expect([...outcomes, open]).toMatchObject([stopped, stopped, 0]);
});
