/** Message guarantees must also hold with a clock, which changes how local messages are represented. */

import { createSystem } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Bounded, Sender } from '../fixtures/bounded.ts';
import { Journal } from '../fixtures/journal.ts';
import { SILENT } from '../hosts.ts';

describe('with a clock and a trace, a full mailbox', () => {
  const start = async () => {
    const system = await createSystem({
      clock: 'lamport',
      trace: true,
      logger: SILENT,
      handleSigterm: false,
    });
    const actor = await system.spawn(Bounded);
    const work = new AbortController();
    actor.ask.busy(60_000, { signal: work.signal }).catch(() => {});
    const begun = () => system.counters().get('main')?.begun;
    while (begun() === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    return { system, actor, letGo: () => work.abort() };
  };

  it('throws to a sender that is not an actor, with the message in the error', async () => {
    const { system, actor, letGo } = await start();
    await using _ = system;
    for (let n = 0; n < 4; n++) actor.tell.block(n);
    const data = expect.objectContaining({ kind: 'block', payload: 4, depth: 4 });
    expect(() => actor.tell.block(4)).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL', data }));
    letGo();
    await actor.room();
    expect(await actor.ask.handled()).toEqual([0, 1, 2, 3]);
  });

  it('throws to an actor if the rule is fail', async () => {
    const { system, actor, letGo } = await start();
    await using _ = system;
    const journal = await system.spawn(Journal);
    const sender = await system.spawn(Sender, journal);
    for (let n = 0; n < 4; n++) actor.tell.fail(n);
    sender.tell.sendFailing({ to: actor, n: 5 });
    while ((await journal.ask.lines()).length === 0);
    expect(await journal.ask.lines()).toEqual(['TROUPE_MAILBOX_FULL']);
    letGo();
    await actor.room();
    expect(await actor.ask.handled()).toEqual([0, 1, 2, 3]);
  });

  it('drops messages by its rule, and traces them as sent but never begun', async () => {
    const { system, actor, letGo } = await start();
    await using _ = system;
    for (let n = 0; n < 6; n++) actor.tell.newest(n);
    letGo();
    // `room()` resolves before all queued messages have been handled.
    await actor.room();
    expect(await actor.ask.handled()).toEqual([0, 1, 2, 3]);
    const letters = system.deadLetters.list().map(({ kind, payload, reason }) => ({ kind, payload, reason }));
    expect(letters).toEqual([4, 5].map((payload) => ({ kind: 'newest', payload, reason: 'overflow' })));
    const { events } = system.trace();
    const sent = events.filter(({ kind, text }) => kind === 'send' && text === 'newest');
    const begun = new Set(events.flatMap(({ kind, message }) => (kind === 'begin' ? [message?.id] : [])));
    expect(sent.filter(({ message }) => !begun.has(message?.id))).toHaveLength(2);
  });
});
