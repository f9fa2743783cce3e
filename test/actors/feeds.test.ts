import { join } from 'node:path';
import * as fc from 'fast-check';
import type { RefOf } from 'troupe';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { Feed, FeedRelay, Sources } from './fixtures/feed.ts';
import { onEveryHost } from './hosts.ts';

const reader = fc.nat(20);
const event = fc.oneof(
  { weight: 8, arbitrary: fc.record({ type: fc.constant('say'), count: fc.integer({ min: 1, max: 6 }) }) },
  {
    weight: 5,
    arbitrary: fc.record({
      type: fc.constant('join'),
      kind: fc.constantFrom('stashing', 'working', 'emitted'),
      credit: fc.constantFrom(1, 2, 64),
      isRelayed: fc.boolean(),
    }),
  },
  { weight: 8, arbitrary: fc.record({ type: fc.constant('read'), reader, count: fc.nat(8) }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('leave'), reader, isReading: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('crash') }) },
);

type Event = typeof event extends fc.Arbitrary<infer E> ? E : never;

interface Reader {
  readonly stream: AsyncIterableIterator<number[]>;
  readonly lines: number[];
}

/** Applies events to a feed and to a plain array, and checks that each reader has the beginning of that array. */
class Comparison {
  readonly #feed: RefOf<typeof Feed>;
  readonly #relay: RefOf<typeof FeedRelay>;
  readonly #array: number[] = [];
  readonly #readers: Reader[] = [];
  #serial = 0;

  constructor(feed: RefOf<typeof Feed>, relay: RefOf<typeof FeedRelay>) {
    this.#feed = feed;
    this.#relay = relay;
  }

  async apply(event: Event): Promise<void> {
    const [feed, readers] = [this.#feed, this.#readers];
    if (event.type === 'crash') return await this.#crash();
    if (event.type === 'say') {
      for (let count = 0; count < event.count; count++) {
        this.#array.push(++this.#serial);
        feed.tell.say(this.#serial);
      }
      return;
    }
    if (event.type === 'join') {
      const { kind, credit, isRelayed } = event;
      const stream = isRelayed
        ? this.#relay.stream.relay({ feed, kind }, { credit })
        : feed.stream[kind](undefined, { credit });
      return void readers.push({ stream, lines: (await stream.next()).value });
    }
    const reader = readers[event.reader % readers.length];
    if (reader === undefined) return;
    if (event.type === 'read') return await this.#read(reader, event.count);
    if (event.isReading) void reader.stream.next();
    readers.splice(readers.indexOf(reader), 1);
    await reader.stream.return?.();
  }

  async finish(): Promise<void> {
    for (const reader of this.#readers) await this.#read(reader, Number.POSITIVE_INFINITY);
    for (const { stream } of this.#readers) await stream.return?.();
  }

  async #read({ stream, lines }: Reader, count: number): Promise<void> {
    for (let left = count; left > 0 && lines.length < this.#array.length; left--)
      lines.push(...(await stream.next()).value);
    expect(lines).toEqual(this.#array.slice(0, lines.length));
  }

  async #crash(): Promise<void> {
    await expect(this.#feed.ask.crash()).rejects.toThrow('crashed');
    const array = this.#array.splice(0);
    for (const { stream, lines } of this.#readers.splice(0)) {
      const rest = Array.fromAsync(stream, (some) => lines.push(...some));
      await expect(rest).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED' });
      expect(lines).toEqual(array.slice(0, lines.length));
    }
  }
}

onEveryHost('a stream that waits', { askTimeout: 60_000, supervision: { intensity: 1e6 } }, (stage) => {
  it('gives readers that come, lag and leave the lines of a plain array', async () => {
    const relay = await stage.system.spawn(FeedRelay, undefined, { node: stage.here });
    const matchesArray = fc.asyncProperty(fc.array(event, { minLength: 10, maxLength: 40 }), async (events) => {
      const feed = await stage.system.spawn(Feed, undefined, { node: stage.there });
      const comparison = new Comparison(feed, relay);
      for (const each of events) await comparison.apply(each);
      await comparison.finish();
      await stage.until(async () => (await feed.ask.open()) === 0);
      await stage.system.stop(feed);
    });
    await fc.assert(matchesArray, { numRuns: repetitions(80) });
  });

  const spawnSources = () => stage.system.spawn(Sources, undefined, { node: stage.there });

  it.each(['node', 'web'] as const)('closes a %s stream whose reader leaves during a read', async (kind) => {
    const actor = await spawnSources();
    const stream = actor.stream[kind]();
    const first = stream.next();
    await actor.ask.write('one');
    expect((await first).value).toBe('one');
    expect(await actor.ask.isClosed(kind)).toBe(false);
    await stream.return?.();
    await stage.until(() => actor.ask.isClosed(kind));
  });

  it.each(['file', 'fileLater', 'fileInGenerator'] as const)('ends alone if its file is missing (%s)', async (kind) => {
    const actor = await spawnSources();
    await actor.ask.count();
    await expect(actor.stream[kind](join(import.meta.dirname, 'missing')).next()).rejects.toMatchObject({
      code: 'ENOENT',
    });
    expect(await actor.ask.count()).toBe(2);
  });

  it('closes a SQLite cursor when its reader leaves', async () => {
    const actor = await spawnSources();
    expect(await Array.fromAsync(actor.stream.rows(), ({ id }) => id)).toEqual([1, 2, 3, 4, 5, 6]);
    for await (const _ of actor.stream.rows(undefined, { credit: 1 })) {
      await expect(actor.ask.drop()).rejects.toThrow('locked');
      break;
    }
    await stage.until(() => actor.ask.drop().then(() => true));
  });
});
