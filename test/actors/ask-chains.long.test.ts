import { describe, expect, it } from 'vitest';
import { Door } from './fixtures/door.ts';
import { Abandoning } from './fixtures/relative.ts';
import { Impatient, Overdue, Tardy } from './fixtures/tardy.ts';
import { Caller, type CallerRef, Worker } from './fixtures/worker.ts';
import { BRIEF, discard, onEveryHost } from './hosts.ts';

onEveryHost('chains of asks', { askTimeout: 20_000 }, (stage) => {
  describe('a timeout', () => {
    it('reports the mailbox depth and the running handler, and is counted', async () => {
      const before = stage.count('asksTimedOut');
      let asked = 0;
      // Retry, because the timeout does not wait for the description if the other node is busy.
      await stage.until(async () => {
        const worker = await stage.system.spawn(Worker, undefined, { node: stage.there, ...BRIEF });
        worker.tell.nap(60_000);
        worker.tell.add(1);
        worker.tell.add(1);
        const error = await worker.ask.sum(undefined, { timeout: 50 }).catch((thrown: unknown) => thrown as Error);
        asked++;
        await discard(stage.system, worker);
        expect(error).toMatchObject({ code: 'TROUPE_ASK_TIMEOUT', data: { kind: 'sum' } });
        expect(error).toMatchObject({
          message: expect.stringMatching(/'sum' to .*: 3 messages are queued in its mailbox, and a handler is running/),
          data: { depth: 3, isRunning: true },
        });
        return true;
      });
      expect(stage.count('asksTimedOut')).toBe(before + asked);
    });

    it('aborts the signal of the handler, and the actor keeps running', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      worker.tell.add(4);
      await expect(worker.ask.waitForAbort(undefined, { timeout: 1_500 })).rejects.toMatchObject({
        code: 'TROUPE_ASK_TIMEOUT',
      });
      expect((await stage.lines(2))[1]).toMatch(/aborted: TROUPE_ASK_(TIMEOUT|CANCELLED)/);
      expect(await worker.ask.sum()).toBe(4);
    });

    it('ends a sleeping handler without failing the actor', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      worker.tell.add(4);
      await expect(worker.ask.nap(60_000, { timeout: 30 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      expect(await worker.ask.sum()).toBe(4);
      expect(stage.events.filter((event) => event.type === 'failed')).toEqual([]);
    });

    it('of a queued ask means that no handler runs for it', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      const nap = new AbortController();
      const napping = expect(worker.ask.nap(60_000, { signal: nap.signal })).rejects.toThrow();
      await expect(worker.ask.note('never', { timeout: 20 })).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      nap.abort();
      await napping;
      await worker.ask.note('later');
      expect(await stage.lines(1)).toEqual(['later']);
    });
  });

  const failedActors = () => stage.events.flatMap((event) => (event.type === 'failed' ? [event.actor] : []));

  describe('an AbortSignal', () => {
    it('cancels the ask immediately, and aborts the handler', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      const controller = new AbortController();
      const answer = worker.ask.waitForAbort(undefined, { signal: controller.signal });
      const cancelled = expect(answer).rejects.toMatchObject({
        code: 'TROUPE_ASK_CANCELLED',
        cause: 'changed my mind',
      });
      await stage.lines(1);
      controller.abort('changed my mind');
      await cancelled;
      expect(await stage.lines(2)).toEqual(['begun', 'aborted: TROUPE_ASK_CANCELLED']);
    });

    it('also cancels an ask that is still in flight', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      for (let n = 0; n < 100; n++) {
        const controller = new AbortController();
        const answer = worker.ask.waitForAbort(undefined, { signal: controller.signal });
        controller.abort();
        await expect(answer).rejects.toMatchObject({ code: 'TROUPE_ASK_CANCELLED' });
        expect(await worker.ask.sum()).toBe(0);
      }
    });

    it('also cancels nested asks, freeing each actor immediately and failing those with an unknown outcome', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.here });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.there });
      const first = await stage.system.spawn(Caller, undefined, { node: stage.here });
      const controller = new AbortController();
      const answer = first.ask.passOn({ by: caller, to: worker }, { signal: controller.signal });
      const cancelled = expect(answer).rejects.toMatchObject({ code: 'TROUPE_ASK_CANCELLED' });
      await stage.lines(1);
      controller.abort();
      await cancelled;
      for (const [ref, free] of [
        [first, () => first.ask.plain(undefined, { timeout: 5_000 })],
        [caller, () => caller.ask.plain(undefined, { timeout: 5_000 })],
        [worker, () => worker.ask.sum(undefined, { timeout: 5_000 })],
      ] as const)
        expect(await free().then(() => 'free', String), String(ref)).toBe('free');
      expect((await stage.lines(2))[1]).toBe('aborted: TROUPE_ASK_CANCELLED');
      await stage.until(() => failedActors().length >= 2);
      expect(new Set(failedActors())).toEqual(new Set([first, caller]));
    });

    it('that has already aborted rejects the ask without sending it', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      await expect(worker.ask.note('never', { signal: AbortSignal.abort() })).rejects.toMatchObject({
        code: 'TROUPE_ASK_CANCELLED',
      });
      await worker.ask.note('only this');
      expect(await stage.lines(1)).toEqual(['only this']);
    });

    it('that aborts after the reply has no effect', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const controller = new AbortController();
      expect(await worker.ask.echo(1, { signal: controller.signal })).toBe(1);
      controller.abort();
      expect(await worker.ask.sum()).toBe(0);
    });
  });

  describe('a deadline', () => {
    it('is inherited by nested asks, however long their own timeout', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      const left = await caller.ask.askDeadline({ to: worker, timeout: 60_000 }, { timeout: 10_000 });
      expect(left).toBeGreaterThan(0);
      expect(left).toBeLessThanOrEqual(10_000);
      expect(await caller.ask.askDeadline({ to: worker, timeout: 5_000 }, { timeout: 30_000 })).toBeLessThanOrEqual(
        5_000,
      );
    });

    it('ends a nested ask together with its parent, and fails only the actor that awaited it', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      caller.tell.keep(worker);
      await expect(
        caller.ask.askNap({ to: worker, milliseconds: 60_000, timeout: 60_000 }, { timeout: 1_000 }),
      ).rejects.toMatchObject({ code: 'TROUPE_ASK_TIMEOUT' });
      expect(await caller.ask.isKept(worker)).toBe(false);
      expect(await worker.ask.sum()).toBe(0);
      await stage.until(() => failedActors().length > 0);
      expect(failedActors()).toEqual([caller]);
    });

    describe('that the caller notices late', () => {
      const timeout = 1_000;
      /** Once the handler has started, blocks the main thread until the deadline has passed. */
      const oversleep = async (): Promise<void> => {
        await stage.lines(1);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeout + 100);
      };
      const overdue = () => stage.system.spawn(Overdue, stage.journal, { node: stage.there });
      const worker = () => stage.system.spawn(Worker, undefined, { node: stage.there });

      it('does not cancel cleanup asks that the handler makes afterwards', async () => {
        const [of, slow, by] = [await overdue(), await worker(), await worker()];
        const asked = of.ask.cleanUp({ slow, by }, { timeout }).catch(() => {});
        await oversleep();
        await asked;
        expect(await stage.lines(2)).toEqual(['begun', 'slept']);
      });

      it('produces a timeout rather than the partial result of the aborted handler', async () => {
        const [of, other] = [await overdue(), await worker()];
        const asked = of.ask.poll(other, { timeout }).catch(({ code }: { code: string }) => code);
        await oversleep();
        expect(await asked).toBe('TROUPE_ASK_TIMEOUT');
      });

      it('does not make a cleanup ask to the caller count as a cycle', async () => {
        const impatient = await stage.system.spawn(Impatient, undefined, { node: 'main' });
        impatient.tell.begin({ of: await overdue(), slow: await worker(), timeout });
        await oversleep();
        expect(await stage.lines(2)).toEqual(['begun', 'slept']);
      });
    });

    it('is undefined for an ask without a timeout', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      expect(await worker.ask.deadline(undefined, { timeout: Number.POSITIVE_INFINITY })).toBeUndefined();
    });
  });

  describe('a cycle', () => {
    it('of an actor that asks itself is rejected immediately', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await expect(worker.ask.askItself()).rejects.toMatchObject({ code: 'TROUPE_ASK_CYCLE' });
    });

    it('through other actors is rejected immediately, with the path', async () => {
      const [a, b, c] = await Promise.all(
        [stage.here, stage.there, stage.here].map((node) => stage.system.spawn(Caller, undefined, { node })),
      );
      if (a === undefined || b === undefined || c === undefined) throw new Error('expected three callers');
      const path: CallerRef[] = [b, c, a];
      const error = await a.ask.chain(path).catch((thrown: unknown) => thrown as Error & { data: { path: string[] } });
      expect(error).toMatchObject({ code: 'TROUPE_ASK_CYCLE' });
      expect((error as { data: { path: string[] } }).data.path).toHaveLength(4);
    });

    it('is not reported for a child that asks its idle parent while both are stopping', async () => {
      const parent = await stage.system.spawn(Abandoning, stage.journal, { node: stage.there });
      await parent.ask.ask();
      await stage.system.stop(parent);
      expect(await stage.lines(1)).toEqual(['answered']);
    });

    it('is not reported for a chain of distinct actors', async () => {
      const [a, b, c] = await Promise.all(
        [stage.here, stage.there, stage.here].map((node) => stage.system.spawn(Caller, undefined, { node })),
      );
      expect(await a?.ask.chain([b as CallerRef, c as CallerRef])).toBe('end');
    });
  });

  describe('a deadlock', () => {
    it('of two actors asking each other is detected, reported and broken', async () => {
      const a = await stage.system.spawn(Caller, undefined, { node: stage.here, restart: 'temporary' });
      const b = await stage.system.spawn(Caller, undefined, { node: stage.there, restart: 'temporary' });
      // Neither continues until both handlers have started.
      const door = await stage.system.spawn(Door, stage.journal, { node: stage.here });
      await door.ask.close();
      const crossing = Promise.allSettled([a.ask.cross({ other: b, door }), b.ask.cross({ other: a, door })]);
      await stage.until(() => stage.count('stashed') === 2);
      door.tell.open();
      const results = await crossing;
      const refused = results.filter((result) => result.status === 'rejected').map(({ reason }) => reason);
      expect(refused.map(({ code }) => code)).toContain('TROUPE_ASK_DEADLOCK');
      const found = refused.find(({ code }) => code === 'TROUPE_ASK_DEADLOCK');
      expect(found.data.path).toHaveLength(3);
      await stage.until(() => stage.events.some((event) => event.type === 'deadlock'));
      await stage.lines(2);
    });

    it('is broken by failing an ask, which is then not handled', async () => {
      const a = await stage.system.spawn(Caller, undefined, { node: stage.here });
      const b = await stage.system.spawn(Caller, undefined, { node: stage.there });
      const door = await stage.system.spawn(Door, stage.journal, { node: stage.here });
      await door.ask.close();
      const crossing = Promise.all([a.ask.crossOrNot({ other: b, door }), b.ask.crossOrNot({ other: a, door })]);
      await stage.until(() => stage.count('stashed') === 2);
      door.tell.open();
      expect((await crossing).sort()).toEqual(['TROUPE_ASK_DEADLOCK', 'plain']);
      expect((await a.ask.plains()) + (await b.ask.plains())).toBe(1);
      await stage.lines(2);
    });

    it('is not reported if the first caller in the chain has given up', async () => {
      const tardy = (node: string) => stage.system.spawn(Tardy, stage.journal, { node });
      const [first, second, third] = [await tardy(stage.here), await tardy(stage.here), await tardy(stage.there)];
      // Retry if the first ask timed out before the second handler had started.
      await stage.until(async () => {
        await first.ask.begin({ first, second, third });
        await second.ask.plain();
        return (await stage.journal.ask.lines()).length > 0;
      });
      expect(await stage.lines(1)).toContain('plain');
    });

    it('search visits each actor once, however many paths lead through it', async () => {
      const caller = (node: string) => stage.system.spawn(Caller, undefined, { node });
      const layers = await Promise.all(
        Array.from({ length: 40 }, () => Promise.all([stage.here, stage.there].map(caller))),
      );
      const first = await caller(stage.here);
      const controller = new AbortController();
      const { signal } = controller;
      const asked = expect(first.ask.fanOut(layers, { signal, timeout: 120_000 })).rejects.toThrow();
      // Wait through several deadlock scans.
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.here });
      for (let n = 0; n < 10; n++) await worker.ask.nap(100);
      expect(stage.events.filter(({ type }) => type === 'deadlock')).toEqual([]);
      controller.abort();
      await asked;
    });
  });
});
