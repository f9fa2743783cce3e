/** Answering later, streams that wait, and passing on errors, between processes. */

import type { RefOf } from 'troupe';
import { hasNatsServer } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { Deferrer, Middle, Source } from '../actors/fixtures/deferrer.ts';
import { Feed } from '../actors/fixtures/feed.ts';
import { NotFound, Shop } from '../actors/fixtures/onlooker.ts';
import { eventually, first, newCluster, sharedBroker } from './fixtures/systems.ts';

describe.skipIf(!hasNatsServer())('between processes (needs nats-server)', () => {
  const servers = sharedBroker();
  function pair() {
    const join = newCluster(servers);
    const options = { definitions: [Deferrer, Source, Feed, Shop] };
    return Promise.all([join('a', options), join('b', options)]);
  }

  it('ctx.later answers out of order, and cancels the work of a caller that leaves', async () => {
    const [a, b] = await pair();
    await b.spawn(Deferrer, undefined, { offer: true });
    const actor = await first<RefOf<typeof Deferrer>>(a, Deferrer);
    const controller = new AbortController();
    const load = { id: 1, key: undefined, takes: 600_000, fails: false, hasDone: true, onFailure: 'rethrow' } as const;
    const slow = actor.ask.load(load, { signal: controller.signal }).catch(({ code }) => code);
    expect(await actor.ask.load({ ...load, id: 2, takes: 0 })).toBe('1');
    controller.abort();
    expect(await slow).toBe('TROUPE_ASK_CANCELLED');
    await eventually(async () => expect(await actor.ask.log()).toEqual(['2: value 2', '1: 1 was aborted']));
  });

  it('a stream waits for a line, and closes when its reader leaves', async () => {
    const [a, b] = await pair();
    await b.spawn(Feed, undefined, { offer: true });
    const feed = await first<RefOf<typeof Feed>>(a, Feed);
    const readers = [feed.stream.stashing(), feed.stream.working(), feed.stream.emitted()];
    for (const reader of readers) expect((await reader.next()).value).toEqual([]);
    const reads = readers.map((reader) => reader.next());
    await feed.ask.say(7);
    expect((await Promise.all(reads)).map(({ value }) => value)).toEqual([[7], [7], [7]]);
    for (const reader of readers) await reader.return?.();
    await eventually(async () => expect(await feed.ask.open()).toBe(0));
  });

  it('an error of a class in rejects arrives as an instance of that class', async () => {
    const [a, b] = await pair();
    await b.spawn(Shop, undefined, { offer: true });
    await expect((await first<RefOf<typeof Shop>>(a, Shop)).ask.raise('NotFound')).rejects.toBeInstanceOf(NotFound);
  });

  it('a handler may pass on only the errors that the asked actor expected', async () => {
    const [a, b] = await pair();
    await b.spawn(Source, undefined, { offer: true });
    const [to, middle] = [await first<RefOf<typeof Source>>(a, Source), await a.spawn(Middle)];
    for (const fault of ['listed', 'primitive'] as const)
      for (const path of ['ask', 'askLater', 'read'] as const) {
        const before = await middle.ask.count();
        await expect(middle.ask[path]({ to, fault })).rejects.toBeDefined();
        expect(await middle.ask.count()).toBe(before + 1);
      }
    await expect(middle.ask.ask({ to, fault: 'bug' })).rejects.toThrow('bug');
    expect(await middle.ask.count()).toBe(1);
  });
});
