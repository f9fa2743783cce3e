/** Tests the event logs and views of entities under virtual time. */

import { defineEntity, type EntityRef, eventCursor, eventLog, followEvents, followView } from 'troupe/entity';
import { describe, expect, expectTypeOf, it, vi } from 'vitest';
import { collect, type Disk, newDisk, start, watch } from './fixtures/kit.ts';
import { KEEP, Room } from './fixtures/room.ts';

async function open(disk?: Disk) {
  const kit = await start([Room], disk && { disk });
  return { ...kit, room: kit.system.entity(Room, 'lobby') };
}

const read = async <P, E>(ref: EntityRef<P, E>, after?: string) =>
  (await collect(followEvents(ref, { after, live: false }))).map(({ event }) => event);
const numbers = (length: number, first = 0) => Array.from({ length }, (_, index) => `${first + index}`);
const storedItems = (disk: Disk) =>
  disk.inner.listItems?.({ type: 'Room', key: 'lobby', limit: 9_999, bytes: 2 ** 22 });
const code = (name: string) => expect.objectContaining({ code: `TROUPE_${name}` });
const EXPIRED = code('ENTITY_CURSOR_EXPIRED');

/** Delays each read of items until the returned function is called. */
function holdReads(disk: Disk): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  disk.listItems = (range) => promise.then(() => disk.inner.listItems?.(range) ?? []);
  return resolve;
}

describe('an event log', () => {
  it('continues after a cursor across passivation and a restart', async () => {
    const { system, room, disk, stop, active } = await open();
    const cursor = await room.ask.say('a');
    await system.advance(2_000);
    expect(await active()).toBe(0);
    await room.ask.log(['b', 'c']);
    await stop();
    const { room: restarted } = await open(disk);
    await restarted.ask.say('d');
    const events = await read(restarted, cursor);
    expectTypeOf(events).toEqualTypeOf<string[]>();
    expect(events).toEqual(['b', 'c', 'd']);
    expect((await collect(followEvents(restarted, { live: false })))[0]).toEqual({ cursor, event: 'a' });
    expect(await restarted.ask.items()).toEqual([]);
  });

  it('yields no event of a handler that failed, of a repeated call, or before its save', async () => {
    const { system, room, disk } = await open();
    await using events = followEvents(room);
    const first = watch(events.next());
    await expect(room.ask.say('fail')).rejects.toThrow(RangeError);
    await system.settle();
    const release = disk.hold();
    const saying = room.ask.say('a', { requestId: 'a' });
    await system.settle();
    void room.ask.say('b');
    const second = watch(events.next());
    await system.settle();
    expect(first.outcome).toBe('pending');
    const releaseSecond = disk.hold();
    release();
    await system.settle();
    expect([first.outcome, second.outcome]).toMatchObject([{ value: { cursor: await saying } }, 'pending']);
    releaseSecond();
    await room.ask.say('a', { requestId: 'a' });
    expect(await read(room)).toEqual(['a', 'b']);
  });

  it('waits through an outage of the store, and skips the event whose save failed', async () => {
    const { system, room, disk, after } = await open();
    await using events = followEvents(room);
    const next = watch(events.next());
    await system.settle();
    disk.isDown = true;
    await expect(room.ask.say('lost')).rejects.toMatchObject({ kind: 'outcome-unknown' });
    await system.advance(30_000);
    expect(await after(1_000, eventCursor(room, { timeout: 500 }))).toEqual(code('ASK_TIMEOUT'));
    disk.isDown = false;
    await system.advance(10_000);
    await after(5_000, room.ask.say('saved'));
    expect(next.outcome).toMatchObject({ value: { event: 'saved' } });
  });

  it('keeps exactly the latest events, and rejects a cursor once its next event is deleted', async () => {
    const { room, disk } = await open();
    const empty = await eventCursor(room);
    const cursor = await room.ask.say('first');
    await room.ask.log(numbers(KEEP));
    expect(await read(room, cursor)).toEqual(numbers(KEEP));
    await expect(read(room, empty)).rejects.toEqual(EXPIRED);
    await room.ask.log(numbers(KEEP + 5));
    await expect(read(room, cursor)).rejects.toEqual(EXPIRED);
    expect(await storedItems(disk)).toHaveLength(KEEP);
    for (const back of [0, 2, Infinity]) {
      const count = Math.min(back, KEEP);
      expect(await read(room, await eventCursor(room, { back }))).toEqual(numbers(count, KEEP + 5 - count));
    }
  });

  it('applies a lower limit after a restart, and survives a version that has no log', async () => {
    const { room, disk, stop } = await open();
    const cursor = await room.ask.log(numbers(100));
    await stop();
    const Without = defineEntity({ url: 'file:///without.ts' }, 'Room', {
      init: () => ({}),
      on: {
        put: (_state, key: string, ctx) => ctx.items.put(key, 1),
        log: (_state, line: string, ctx) => ctx.append(line),
      },
    });
    const second = await start([Without], { disk });
    await second.system.entity(Without, 'lobby').ask.put('item');
    await expect(second.system.entity(Without, 'lobby').ask.log('a')).rejects.toEqual(code('OPTION_INVALID'));
    expect(() => followEvents(second.system.entity(Without, 'lobby'))).toThrow('with an eventLog');
    // A reader with the newer definition waits for the deployment.
    expect(await second.after(10_000, read(second.system.entity(Room, 'lobby')))).toBe('pending');
    await second.stop();
    const Short = defineEntity({ url: 'file:///short.ts' }, 'Room', {
      init: () => ({}),
      eventLog: eventLog({ keep: 2 }),
      on: { log: (_state, line: string, ctx) => ctx.append(line) },
    });
    const short = (await start([Short], { disk })).system.entity(Short, 'lobby');
    await short.ask.log('new');
    expect([await read(short), await read(short, cursor)]).toEqual([['99', 'new'], ['new']]);
    expect(await storedItems(disk)).toHaveLength(3);
  });

  it('rejects a cursor from before an erase or from another entity, whatever the length of the log', async () => {
    const { system, room } = await open();
    const cursors = [await room.ask.log(['a', 'b']), await system.entity(Room, 'other').ask.log(['a', 'b'])];
    const waiting = watch(followEvents(room, { after: cursors[0] }).next());
    await system.settle();
    await room.ask.erase(undefined);
    for (const line of numbers(4)) {
      for (const cursor of cursors) await expect(read(room, cursor)).rejects.toEqual(EXPIRED);
      expect(waiting.outcome).toEqual(EXPIRED);
      await room.ask.say(line);
    }
    expect(await read(room)).toEqual(numbers(4));
  });

  it.each(['erased', 'trimmed'])('starts with the oldest event if the log is %s during the first read', async (how) => {
    const { system, room, disk } = await open();
    await room.ask.say('old');
    const release = holdReads(disk);
    const reading = read(room);
    await system.settle();
    if (how === 'erased') await room.ask.erase(undefined);
    await room.ask.log(numbers(KEEP));
    release();
    expect(await reading).toEqual(numbers(KEEP));
  });

  it('reads nothing ahead for a slow reader, which continues after its entity was passivated', async () => {
    const { system, room, disk, active, after } = await open();
    const lines = numbers(9).map((line) => line.padEnd(100_000));
    await room.ask.log(lines);
    const reads = vi.spyOn(disk, 'listItems');
    const events = followEvents(room, { live: false });
    await events.next();
    await system.advance(400_000);
    expect([reads.mock.settledResults.map(({ value }) => value.length), await active()]).toEqual([[3], 0]);
    expect(await after(100, collect(events))).toMatchObject(lines.slice(1).map((event) => ({ event })));
  });

  it('neither reads nor writes the store for readers that wait or keep up', async () => {
    const { system, room, disk } = await open();
    const readers = Array.from({ length: 20 }, () => followEvents(room).next());
    await system.settle();
    const reads = [vi.spyOn(disk, 'listItems'), vi.spyOn(disk, 'load')];
    disk.saves.length = 0;
    await system.advance(600_000);
    expect([disk.saves, await disk.keys('Room', undefined, 1)]).toEqual([[], []]);
    await room.ask.log(['a']);
    expect((await Promise.all(readers)).map(({ value }) => value.event)).toEqual(Array(20).fill('a'));
    for (const spy of reads) expect(spy).not.toHaveBeenCalled();
  });

  it.each([false, true])('ends a waiting read on abort, return and stop (store down: %s)', async (isDown) => {
    const { system, room, disk, active, stop } = await open();
    disk.isDown = isDown;
    const controller = new AbortController();
    const returned = followEvents(room);
    const reads = [followEvents(room, { signal: controller.signal }), returned].map((each) => watch(each.next()));
    await system.advance(100);
    controller.abort('gone');
    await returned.return?.();
    await system.settle();
    expect(reads.map(({ outcome }) => outcome)).toEqual(['gone', { done: true, value: undefined }]);
    await system.advance(2_000);
    expect(await active()).toBe(0);
    const last = expect(followEvents(room).next()).rejects.toEqual(code('STOPPED'));
    await system.advance(100);
    await stop();
    await last;
  });

  it('is not listed among the messages that were set aside', async () => {
    const { room, entities } = await open();
    await room.ask.say('a');
    await room.send.say('fail'.padEnd(40_000));
    await room.ask.lines();
    expect((await collect(entities.setAside(Room))).map(({ kind }) => kind)).toEqual(['say']);
  });

  it('rejects bad input, and stores nothing', async () => {
    const { room } = await open();
    for (const after of ['', 'undefined', '2-1-1', 7, null])
      expect(() => followEvents(room, { after } as never)).toThrow(
        expect.objectContaining({ code: 'TROUPE_ENTITY_CURSOR_INVALID', kind: 'invalid' }),
      );
    await expect(read(room, '1-zzzzzzzzzz-0')).rejects.toMatchObject({ code: 'TROUPE_ENTITY_CURSOR_EXPIRED' });
    await expect(eventCursor(room, { back: -1 })).rejects.toEqual(code('OPTION_INVALID'));
    await expect(room.ask.peek()).rejects.toEqual(code('ENTITY_READ_ONLY'));
    await expect(room.ask.erase('a')).rejects.toEqual(code('ENTITY_READ_ONLY'));
    for (const lines of [['a', 'b'.repeat(2 ** 20)], numbers(20_000)])
      await expect(room.ask.log(lines)).rejects.toEqual(code('ENTITY_TOO_LARGE'));
    expect(await read(room)).toEqual([]);
    expect(() => eventLog({ keep: 0 })).toThrow('a positive integer');
    const define = (spec: object) => () => defineEntity(import.meta, 'Bad', { init: () => ({}), on: {}, ...spec });
    expect(define({ durable: false, eventLog: eventLog() })).toThrow('to be durable');
    expect(define({ views: { all: async () => 1 } })).toThrow('a synchronous function');
    const { room: unsupported } = await open(await newDisk(false));
    await expect(unsupported.ask.say('a')).rejects.toEqual(code('ENTITY_ITEMS_UNSUPPORTED'));
  });
});

describe('a view', () => {
  it('yields only saved values that differ, also when it is reopened', async () => {
    const { system, room, disk, after } = await open();
    await using view = followView(room, 'matching', { input: '^a' });
    expectTypeOf(view).toExtend<AsyncIterable<string[]>>();
    expect((await view.next()).value).toEqual([]);
    const next = watch(view.next());
    await room.ask.say('b');
    disk.nextSave = () => Promise.reject(new Error('connection reset'));
    await after(10_000, room.ask.say('a0'));
    expect(next.outcome).toBe('pending');
    await room.ask.say('a1');
    await system.settle();
    expect(next.outcome).toMatchObject({ value: ['a1'] });
    for (const line of ['a2', 'a3']) await room.ask.say(line);
    expect((await view.next()).value).toEqual(['a1', 'a2', 'a3']);
    await room.ask.erase(undefined);
    expect((await view.next()).value).toEqual([]);
  });

  it('rejects an unknown name, and ends with its own error', async () => {
    const { room } = await open();
    await room.ask.say('a');
    // @ts-expect-error: there is no such view
    expect(() => followView(room, 'lines')).toThrow("a view named 'lines'");
    await expect(followView(room, 'matching', { input: '(' }).next()).rejects.toThrow(SyntaxError);
    // @ts-expect-error: the input is a string
    expect(() => followView(room, 'matching', { input: () => {} })).toThrow(code('VALUE_REFUSED'));
  });
});
