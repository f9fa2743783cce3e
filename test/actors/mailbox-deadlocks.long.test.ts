/** Deadlocks between actors that wait for replies and for mailbox capacity. */

import { describe, expect, it } from 'vitest';
import { Knot, type KnotRef } from './fixtures/knot.ts';
import { onEveryHost } from './hosts.ts';

/** More messages than a mailbox, the node's overflow allowance and a ring buffer hold together. */
const FLOOD = 30_000;
/** An undetected deadlock would end with this timeout. */
const PATIENT = { timeout: 60_000 };

onEveryHost('deadlocks', {}, (stage) => {
  const spawn = (node: string): Promise<KnotRef> => stage.system.spawn(Knot, undefined, { node });
  const broken = () => stage.count('blockCyclesBroken');

  describe('of a paused sender whose receiver waits for its reply', () => {
    it('are broken: the sender exceeds the capacity, and replies', async () => {
      const [sender, asker] = [await spawn(stage.here), await spawn(stage.there)];
      const before = broken();
      const answer = asker.ask.askAfter({ of: sender, milliseconds: 1_000 }, PATIENT);
      sender.tell.flood({ to: asker, count: FLOOD });
      expect(await answer).toBe(0);
      expect(broken()).toBeGreaterThan(before);
      await stage.until(async () => (await asker.ask.taken(undefined, PATIENT)) === FLOOD);
    });

    it('are broken even with actors in between, when the ask is queued behind other floods', async () => {
      const [first, second, third] = [await spawn(stage.here), await spawn(stage.there), await spawn(stage.here)];
      // The third asks the second, which asks the first, which is paused by the third's mailbox.
      const answers = [
        third.ask.askAfter({ of: second, milliseconds: 200 }, PATIENT),
        second.ask.askAfter({ of: first, milliseconds: 200 }, PATIENT),
      ];
      for (let n = 0; n < 3; n++) first.tell.flood({ to: third, count: FLOOD / 3 });
      expect(await Promise.all(answers)).toEqual([0, 0]);
      await stage.until(async () => (await third.ask.taken(undefined, PATIENT)) === FLOOD);
    });
  });

  describe('of actors that are all paused by backpressure', () => {
    it('are broken, whatever they send', async () => {
      const ring = [await spawn(stage.here), await spawn(stage.there), await spawn(stage.here)];
      for (const [at, knot] of ring.entries())
        knot.tell.flood({ to: ring[(at + 1) % ring.length] as KnotRef, count: FLOOD });
      for (const knot of ring) await stage.until(async () => (await knot.ask.taken(undefined, PATIENT)) === FLOOD);
    });
  });

  describe('of actors whose handlers all await room', () => {
    it('are broken: one continues without room', async () => {
      const ring = [await spawn(stage.here), await spawn(stage.there), await spawn(stage.here)];
      for (const [at, knot] of ring.entries())
        knot.tell.floodPolitely({ to: ring[(at + 1) % ring.length] as KnotRef, count: 10 });
      for (const knot of ring) await stage.until(async () => (await knot.ask.taken(undefined, PATIENT)) === 10);
    });
  });

  describe('of an ask stuck in a lane behind messages for an actor that waits for its caller', () => {
    it('are broken: the blocked messages are let through', async () => {
      const [full, target] = [await spawn(stage.here), await spawn(stage.here)];
      const [asker, flood] = [await spawn(stage.there), await spawn(stage.there)];
      const answers = [
        full.ask.askAfter({ of: asker, milliseconds: 100 }, PATIENT),
        asker.ask.askAfter({ of: target, milliseconds: 300 }, PATIENT),
      ];
      flood.tell.flood({ to: full, count: FLOOD });
      expect(await Promise.all(answers)).toEqual([0, 0]);
      await stage.until(async () => (await full.ask.taken(undefined, PATIENT)) === FLOOD);
    });
  });

  it('of asks alone are still reported', async () => {
    const [a, b] = [await spawn(stage.here), await spawn(stage.there)];
    const results = await Promise.allSettled([
      a.ask.askAfter({ of: b, milliseconds: 1_000 }, PATIENT),
      b.ask.askAfter({ of: a, milliseconds: 1_000 }, PATIENT),
    ]);
    const codes = results.map((result) => (result.status === 'rejected' ? result.reason.code : 'answered'));
    expect(codes).toContain('TROUPE_ASK_DEADLOCK');
    await stage.until(() => stage.events.some((event) => event.type === 'deadlock'));
  });

  it('of asks alone are reported when a scan finds too many new asks to probe', async () => {
    // So many restarts would stop the system.
    const temporary = (node: string): Promise<KnotRef> =>
      stage.system.spawn(Knot, undefined, { node, restart: 'temporary' });
    const pairs = await Promise.all(
      Array.from({ length: 150 }, () => Promise.all([temporary(stage.here), temporary(stage.there)])),
    );
    const codes = pairs.map(async ([a, b]) => {
      const asks = [
        a.ask.askAfter({ of: b, milliseconds: 1_000 }, PATIENT),
        b.ask.askAfter({ of: a, milliseconds: 1_000 }, PATIENT),
      ];
      return (await Promise.allSettled(asks)).map((result) =>
        result.status === 'rejected' ? result.reason.code : 'answered',
      );
    });
    for (const pair of await Promise.all(codes)) expect(pair).toContain('TROUPE_ASK_DEADLOCK');
  });

  it('are not reported for an unawaited ask that leads back to its caller', async () => {
    for (const [one, other] of [
      [stage.here, stage.there],
      [stage.there, stage.here],
    ] as const) {
      const [busy, passing, idle] = [await spawn(one), await spawn(other), await spawn(one)];
      const answer = busy.ask.askAfter({ of: passing, milliseconds: 50 }, PATIENT);
      passing.tell.askInPassing(busy);
      expect(await passing.ask.askAfter({ of: idle, milliseconds: 1_000 }, PATIENT)).toBe(0);
      expect(await answer).toBe(0);
    }
    expect(stage.events.filter(({ type }) => type === 'deadlock' || type === 'failed')).toEqual([]);
  });

  it('of asks alone do not fail the asks of an earlier handler, which are answered afterwards', async () => {
    for (const [one, other] of [
      [stage.here, stage.there],
      [stage.there, stage.here],
    ] as const) {
      const [busy, passing] = [await spawn(one), await spawn(other)];
      const { journal } = stage;
      await journal.ask.clear();
      const results = [busy.ask.tryAfter({ of: passing, milliseconds: 500, journal }, PATIENT)];
      // Wait, because an ask from another node could overtake this one.
      await stage.lines(1);
      passing.tell.askInPassing(busy);
      results.push(passing.ask.tryAfter({ of: busy, milliseconds: 1, journal }, PATIENT));
      expect((await Promise.all(results)).toSorted()).toEqual(['TROUPE_ASK_DEADLOCK', 'answered']);
      // The unawaited ask has been answered or has failed by now.
      expect([await busy.ask.taken(), await passing.ask.taken()]).toEqual([0, 0]);
    }
    expect(stage.events.filter(({ type }) => type === 'failed')).toEqual([]);
  });
});
