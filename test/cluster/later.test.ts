/** Answering later and passing on errors, between processes. */

import type { RefOf } from 'troupe';
import { hasNatsServer } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { Deferrer, Middle, Source } from '../actors/fixtures/deferrer.ts';
import { eventually, first, newCluster, sharedBroker } from './fixtures/systems.ts';

describe.skipIf(!hasNatsServer())('between processes (needs nats-server)', () => {
  const servers = sharedBroker();
  function pair() {
    const join = newCluster(servers);
    const options = { definitions: [Deferrer, Source] };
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
