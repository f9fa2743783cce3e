import { describe, expect, it } from 'vitest';
import { Bounded, Bounded2, Sender, type SenderRef, Starter } from './fixtures/bounded.ts';
import { BRIEF, discard, onEveryHost } from './hosts.ts';

onEveryHost('full mailboxes', {}, (stage) => {
  /**
   * Spawns an actor that is busy until it is released. It is on the main node, so tells reach its mailbox
   * synchronously.
   */
  const busy = async () => {
    const actor = await stage.system.spawn(Bounded, undefined, { node: 'main', ...BRIEF });
    const begun = stage.count('begun');
    const work = new AbortController();
    actor.ask.busy(60_000, { signal: work.signal }).catch(() => {});
    // Its handler is running, so its mailbox is empty.
    await stage.until(() => stage.count('begun') > begun);
    return { actor, letGo: () => work.abort() };
  };

  describe('of a kind whose rule is', () => {
    it('block: throw to a sender that is not an actor, with the message in the error, until there is room', async () => {
      const { actor, letGo } = await busy();
      for (let n = 0; n < 4; n++) actor.tell.block(n);
      const full = expect.objectContaining({
        code: 'TROUPE_MAILBOX_FULL',
        data: expect.objectContaining({ kind: 'block', payload: 4, depth: 4, capacity: 4 }),
      });
      expect(() => actor.tell.block(4)).toThrow(full);
      await expect(actor.ask.handled()).rejects.toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
      letGo();
      await actor.room();
      actor.tell.block(5);
      expect(await actor.ask.handled()).toEqual([0, 1, 2, 3, 5]);
    });

    it('block: resume only as many concurrent room() callers as there are free slots', async () => {
      const { actor, letGo } = await busy();
      const numbers = Array.from({ length: 40 }, (_, n) => n);
      const told = numbers.map(async (n) => {
        await actor.room();
        actor.tell.block(n);
      });
      letGo();
      await Promise.all(told);
      await actor.room();
      expect(await actor.ask.handled()).toEqual(numbers);
    });

    it('block: pause an actor that sends from its init, on its first start and on a restart', async () => {
      const { actor, letGo } = await busy();
      for (let n = 0; n < 4; n++) actor.tell.block(n);
      const starter = await stage.system.spawn(Starter, actor, { node: 'main', restart: 'permanent' });
      const answers = [starter.ask.crash().catch(() => 'crashed'), starter.ask.ping()];
      letGo();
      expect(await Promise.all(answers)).toEqual(['crashed', 'pong']);
      expect(await actor.ask.handled()).toEqual([0, 1, 2, 3, 5, 5]);
    });

    it('drop-newest: keep the queued messages', async () => {
      const { actor, letGo } = await busy();
      const before = stage.count('deadOverflow');
      for (let n = 0; n < 7; n++) actor.tell.newest(n);
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual([0, 1, 2, 3]);
      expect(stage.count('deadOverflow') - before).toBe(3);
      expect(stage.system.deadLetters.list().slice(-3)).toMatchObject(
        [4, 5, 6].map((payload) => ({ kind: 'newest', payload, reason: 'overflow', target: actor })),
      );
    });

    it('drop-oldest: keep the newest', async () => {
      const { actor, letGo } = await busy();
      for (let n = 0; n < 7; n++) actor.tell.oldest(n);
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual([3, 4, 5, 6]);
    });

    it('drop-oldest: reject an evicted ask with TROUPE_MAILBOX_FULL', async () => {
      const { actor, letGo } = await busy();
      const asked = Array.from({ length: 5 }, (_, n) => actor.ask.oldest(n));
      await expect(asked[0]).rejects.toMatchObject({ code: 'TROUPE_MAILBOX_FULL', data: { payload: 0, depth: 4 } });
      letGo();
      await Promise.all(asked.slice(1));
    });

    it('drop-oldest: never evict a kind whose rule forbids dropping', async () => {
      const { actor, letGo } = await busy();
      for (let n = 0; n < 3; n++) actor.tell.block(n);
      actor.tell.newest(10);
      actor.tell.oldest(20);
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual([0, 1, 2, 20]);
      const full = await busy();
      for (let n = 0; n < 4; n++) full.actor.tell.block(n);
      full.actor.tell.oldest(20);
      full.letGo();
      await full.actor.room();
      expect(await full.actor.ask.handled()).toEqual([0, 1, 2, 3]);
    });

    it('fail: throw to the sender, including an actor, which keeps running', async () => {
      const { actor, letGo } = await busy();
      for (let n = 0; n < 4; n++) actor.tell.fail(n);
      expect(() => actor.tell.fail(4)).toThrow(expect.objectContaining({ code: 'TROUPE_MAILBOX_FULL' }));
      const sender = await stage.system.spawn(Sender, stage.journal, { node: 'main' });
      sender.tell.sendFailing({ to: actor, n: 5 });
      expect(await stage.lines(1)).toEqual(['TROUPE_MAILBOX_FULL']);
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual([0, 1, 2, 3]);
    });

    it('coalesce: replace the queued message with the same key, at its position', async () => {
      const { actor, letGo } = await busy();
      const before = stage.count('deadCoalesced');
      for (const [key, n] of [
        ['a', 1],
        ['b', 1],
        ['c', 1],
        ['d', 1],
        ['b', 2],
        ['a', 2],
        ['b', 3],
      ] as const)
        actor.tell.latest({ key, n });
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual(['a2', 'b3', 'c1', 'd1']);
      expect(stage.count('deadCoalesced') - before).toBe(3);
    });

    it('coalesce: keep a timer message that replaced another, even if the timer is cancelled', async () => {
      const actor = await stage.system.spawn(Bounded, undefined, { node: 'main' });
      await actor.ask.latestInTime({ key: 'a', n: 2 });
      await actor.room();
      expect(await actor.ask.handled()).toEqual(['a2', 'b1', 'c1', 'd1']);
    });

    it('coalesce: use the key of the definition if spawn repeats the rule', async () => {
      const mailbox = { kinds: { latest: { overflow: 'coalesce' } } } as const;
      const actor = await stage.system.spawn(Bounded, undefined, { node: 'main', mailbox });
      await actor.ask.latestInTime({ key: 'a', n: 2 });
      await actor.room();
      expect(await actor.ask.handled()).toEqual(['a2', 'b1', 'c1', 'd1']);
    });

    it('coalesce: drop the oldest message if none has the same key', async () => {
      const { actor, letGo } = await busy();
      for (const key of ['a', 'b', 'c', 'd', 'e']) actor.tell.latest({ key, n: 1 });
      letGo();
      await actor.room();
      expect(await actor.ask.handled()).toEqual(['b1', 'c1', 'd1', 'e1']);
    });
  });

  describe('of a remote actor', () => {
    it('apply their rule on arrival: a dropped tell is a dead letter there, and an ask rejects', async () => {
      const actor = await stage.system.spawn(Bounded, undefined, { node: stage.there });
      actor.tell.busy(200);
      const before = stage.count('deadOverflow');
      let thrown = 0;
      for (let n = 0; n < 8; n++) {
        actor.tell.newest(n);
        try {
          actor.tell.fail(n);
        } catch {
          thrown++;
        }
      }
      // Every one of them was handled, thrown back, or is a dead letter.
      await stage.until(async () => {
        const handled = await actor.ask.handled().catch(() => []);
        return handled.length + thrown + stage.count('deadOverflow') - before === 16;
      });
      if (stage.isThreaded) expect(thrown).toBe(0);
    });

    it('lose nothing under block, however fast the sender is', async () => {
      const actor = await stage.system.spawn(Bounded, undefined, { node: stage.there });
      const sender = await stage.system.spawn(Sender, stage.journal, { node: stage.here });
      actor.tell.busy(50);
      for (let batch = 0; batch < 20; batch++) {
        await sender.room();
        sender.tell.send({ to: actor, from: batch * 100, count: 100 });
      }
      let handled: readonly unknown[] = [];
      await stage.until(async () => {
        await actor.room();
        handled = await actor.ask.handled().catch(() => []);
        return handled.length === 2_000;
      });
      expect(handled).toEqual(Array.from({ length: 2_000 }, (_, n) => n));
    });
  });

  describe('and blocked senders', () => {
    it('handle no further message until there is room', async () => {
      const { actor, letGo } = await busy();
      const sender = await stage.system.spawn(Sender, stage.journal, { node: 'main' });
      const blocked = stage.count('blocked');
      sender.tell.send({ to: actor, from: 0, count: 5 });
      sender.tell.note('after room');
      await stage.until(() => stage.count('blocked') === blocked + 1);
      expect(await stage.journal.ask.lines()).toEqual([]);
      letGo();
      expect(await stage.lines(1)).toEqual(['after room']);
      // The sender was resumed because the mailbox had drained to half.
      expect((await actor.ask.handled()).length).toBeGreaterThanOrEqual(3);
    });

    it('resume when the receiver stops', async () => {
      const { actor } = await busy();
      const sender = await stage.system.spawn(Sender, stage.journal, { node: 'main' });
      const [before, blocked] = [stage.count('deadStopped'), stage.count('blocked')];
      sender.tell.send({ to: actor, from: 0, count: 5 });
      sender.tell.note('after the stop');
      await stage.until(() => stage.count('blocked') === blocked + 1);
      await discard(stage.system, actor);
      expect(await stage.lines(1)).toEqual(['after the stop']);
      expect(stage.count('deadStopped') - before).toBe(5);
    });

    it('in a cycle do not deadlock', async () => {
      const nodes = ['main', 'main', 'main'];
      const ring = await Promise.all(nodes.map((node) => stage.system.spawn(Sender, stage.journal, { node })));
      const [a, b, c] = ring as SenderRef[];
      if (a === undefined || b === undefined || c === undefined) throw new Error('expected three senders');
      // More messages than all mailboxes of the ring hold together.
      a.tell.ring({ next: [b, c, a], hops: 10, width: 40 });
      b.tell.ring({ next: [c, a, b], hops: 10, width: 40 });
      await stage.lines(80);
      expect(await stage.journal.ask.lines()).toHaveLength(80);
    });

    it('in a cycle across nodes do not deadlock', async () => {
      const nodes = [stage.here, stage.there, stage.here, stage.there];
      const ring = await Promise.all(nodes.map((node) => stage.system.spawn(Sender, stage.journal, { node })));
      const [first, ...rest] = ring as SenderRef[];
      if (first === undefined) throw new Error('expected four senders');
      first.tell.ring({ next: [...rest, first], hops: 12, width: 60 });
      await stage.lines(60);
      expect(await stage.journal.ask.lines()).toHaveLength(60);
    });
  });

  it('use the capacity and rule given to spawn instead of the definition’s', async () => {
    const actor = await stage.system.spawn(Bounded2, undefined, {
      node: 'main',
      mailbox: { capacity: 2, overflow: 'drop-oldest', kinds: { take: { overflow: 'drop-newest' } } },
    });
    actor.tell.busy(50);
    await stage.until(() => stage.count('enqueued') === stage.count('begun'));
    for (let n = 0; n < 5; n++) actor.tell.take(n);
    await actor.room();
    expect(await actor.ask.handled()).toEqual([0, 1]);
  });

  it('reject an invalid capacity, rule or kind, and a key function that would have to cross threads', async () => {
    for (const mailbox of [{ capacity: 0 }, { overflow: 'explode' }, { kinds: { nothing: {} } }])
      await expect(
        stage.system.spawn(Bounded2, undefined, { node: 'main', mailbox: mailbox as never }),
      ).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    const keyed = stage.system.spawn(Bounded2, undefined, {
      node: stage.there,
      mailbox: { kinds: { take: { key: () => 1 } } },
    });
    if (stage.isThreaded) await expect(keyed).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    else expect(await keyed).toBeDefined();
  });
});
