import { getEventListeners } from 'node:events';
import { isDeepStrictEqual } from 'node:util';
import { share } from 'troupe';
import { describe, expect, it } from 'vitest';
import { Caller, Parent, Worker } from './fixtures/worker.ts';
import { BRIEF, onEveryHost } from './hosts.ts';

onEveryHost('tell and ask', {}, (stage) => {
  describe('tell', () => {
    it('keeps the order between two actors', async () => {
      const to = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const from = await stage.system.spawn(Caller, undefined, { node: stage.here });
      await from.ask.tellMany({ to, count: 5_000 });
      await stage.until(async () => (await to.ask.items()).length === 5_000);
      expect(await to.ask.items()).toEqual(Array.from({ length: 5_000 }, (_, n) => n));
    });

    it('from outside actors is ordered with asks', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      for (let n = 1; n <= 100; n++) {
        worker.tell.add(1);
        expect(await worker.ask.sum()).toBe(n);
      }
    });

    it('runs one handler at a time, even if handlers await', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      worker.tell.halves('a');
      worker.tell.halves('b');
      expect(await stage.lines(4)).toEqual(['a begins', 'a ends', 'b begins', 'b ends']);
    });

    it('to a stopped actor produces a dead letter rather than an error', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await stage.system.stop(worker);
      const before = stage.count('deadStopped');
      worker.tell.add(1);
      await stage.until(() => stage.count('deadStopped') === before + 1);
    });
  });

  describe('ask', () => {
    it('resolves with the result of a synchronous or async handler', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      expect(await worker.ask.echo({ a: [1, 2] })).toEqual({ a: [1, 2] });
      expect(await worker.ask.nap(1)).toBe('slept');
      expect(await worker.ask.add(1)).toBeUndefined();
    });

    it('works between actors on any nodes', async () => {
      const to = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const from = await stage.system.spawn(Caller, undefined, { node: stage.here });
      // Await this, because a message that goes through a third node is not ordered with it.
      await to.ask.add(7);
      expect(await from.ask.askSum(to)).toBe(7);
    });

    it('matches each of many concurrent asks with its own reply', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const answers = await Promise.all(Array.from({ length: 2_000 }, (_, n) => worker.ask.echo(n)));
      expect(answers).toEqual(Array.from({ length: 2_000 }, (_, n) => n));
    });

    it('rejects with the class, message, code and cause that the handler threw, and a stack that shows both sides', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      for (const kind of ['crash', 'crashLater'] as const) {
        const error = await worker.ask[kind]().catch((thrown: unknown) => thrown as Error & { code: string });
        expect(error).toMatchObject({
          name: 'CustomError',
          message: expect.stringMatching(/^crashed/),
          code: 'E_CUSTOM',
        });
        expect((error as Error).stack).toMatch(/worker\.ts/);
        expect((error as Error).stack).toContain(`in answer to '${kind}', asked of ${worker} by main, outside actors`);
        if (kind === 'crash')
          expect((error as Error).cause).toMatchObject({ name: 'RangeError', message: 'the cause' });
      }
    });

    it('rejects with a Refusal, and the actor keeps its state', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      worker.tell.add(3);
      await expect(worker.ask.refuse()).rejects.toMatchObject({
        code: 'TROUPE_REFUSED',
        message: 'not today',
        data: { day: 'today' },
      });
      worker.tell.refuse();
      expect(await worker.ask.sum()).toBe(3);
    });

    it('rejects if the actor has stopped', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await stage.system.stop(worker);
      await expect(worker.ask.sum()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    });

    it('measures its timeout from the call, however long the calling handler had run', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      expect(await caller.ask.askAfter({ to: worker, busy: 1_600, timeout: 1_500 })).toBe('slept');
    });

    it('rejects if the actor stops while it is queued', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there, ...BRIEF });
      const running = worker.ask.waitForAbort();
      const waiting = expect(worker.ask.sum()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
      await stage.lines(1);
      await stage.system.stop(worker);
      await Promise.all([running, waiting]);
    });

    it('of an unknown kind throws an error that lists the handlers', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const asks = worker.ask as unknown as Record<string, () => unknown>;
      expect(() => asks['subtract']?.()).toThrow(
        expect.objectContaining({ code: 'TROUPE_UNKNOWN_HANDLER', message: expect.stringContaining('add, sum') }),
      );
    });

    it('rejects invalid options', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      for (const options of [{ timeout: -1 }, { timeout: Number.NaN }, { timeout: '5' }, { signal: {} }])
        await expect(worker.ask.sum(undefined, options as never)).rejects.toMatchObject({
          code: 'TROUPE_OPTION_INVALID',
        });
    });

    it('has an unknown outcome if it times out or is cancelled after it was sent', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const leaving = new AbortController();
      const limits = [{ timeout: 20 }, { signal: leaving.signal }, { signal: AbortSignal.abort() }];
      const naps = limits.map((options) => worker.ask.nap(60_000, options).catch(({ code, kind }) => [code, kind]));
      leaving.abort();
      expect(await Promise.all(naps)).toEqual([
        ['TROUPE_ASK_TIMEOUT', 'outcome-unknown'],
        ['TROUPE_ASK_CANCELLED', 'outcome-unknown'],
        ['TROUPE_ASK_CANCELLED', 'cancelled'],
      ]);
    });

    it('can share its signal with many others, which leave no listener on it', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const ending = new AbortController();
      const { signal } = ending;
      await Promise.all(Array.from({ length: 20 }, () => worker.ask.sum(undefined, { signal })));
      expect(getEventListeners(signal, 'abort')).toEqual([]);
      const naps = Promise.allSettled(Array.from({ length: 20 }, () => worker.ask.nap(60_000, { signal })));
      ending.abort();
      for (const outcome of await naps) expect(outcome).toMatchObject({ reason: { kind: 'outcome-unknown' } });
      expect(getEventListeners(signal, 'abort')).toEqual([]);
    });
  });

  describe('a payload', () => {
    it('is copied, so neither side sees later changes by the other', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const item = { n: 1 };
      worker.tell.put(item);
      item.n = 2;
      expect(await worker.ask.spoil(item)).toEqual({ n: 3 });
      expect(item).toEqual({ n: 2 });
      expect(await worker.ask.items()).toEqual([{ n: 1 }, { n: 3 }]);
    });

    it('that is shared is the same object within a thread, and a copy across threads', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const item = { n: 1 };
      worker.tell.spoil(share(item));
      await worker.ask.sum();
      expect(item.n).toBe(stage.isThreaded ? 1 : 2);
    });

    it('that cannot be sent is rejected at the sender, with the path to the invalid part', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const refused = { code: 'TROUPE_VALUE_REFUSED', message: expect.stringContaining('payload.list[1].run') };
      const bad = { list: [1, { run: () => {} }] };
      expect(() => worker.tell.put(bad)).toThrow(expect.objectContaining(refused));
      await expect(worker.ask.echo(bad)).rejects.toMatchObject(refused);
      expect(await worker.ask.items()).toEqual([]);
    });

    it('that an actor cannot send fails that actor, unless it catches the error', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      await expect(worker.ask.unsendable()).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
      expect(await worker.ask.sum()).toBe(0);
    });

    it('arrives equal for every supported type', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const cyclic: { self?: unknown } = {};
      cyclic.self = cyclic;
      const sparse = [1, 2, 3];
      delete sparse[1];
      const values: unknown[] = [
        undefined,
        null,
        -0,
        Number.NaN,
        2n ** 70n,
        'a\ud800',
        new Date(5),
        /a+/gi,
        new Map([[{}, new Set([1])]]),
        new Uint8Array([1, 2]),
        sparse,
        Object.create(null),
        cyclic,
      ];
      for (const value of values) expect(await worker.ask.echo(value)).toStrictEqual(value);
      expect(Object.is(await worker.ask.echo(-0), -0)).toBe(true);
    });
  });

  describe('a ref', () => {
    it('is the same object however it was obtained', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there, name: `same-${stage.here}` });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      caller.tell.keep(worker);
      expect(await caller.ask.kept()).toBe(worker);
      expect(await caller.ask.isKept(worker)).toBe(true);
      expect(await worker.ask.echo([worker, caller])).toEqual([worker, caller]);
      expect(await stage.system.whereis(`same-${stage.here}`)).toBe(worker);
    });

    it('to the sender is available even if it has never left its node', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const parent = await stage.system.spawn(Parent, undefined, { node: stage.here });
      const child = await parent.ask.tellByChild(worker);
      await stage.until(async () => (await worker.ask.items()).length === 1);
      // The other node knows only its address.
      const address = child.replace('Talker', stage.isThreaded ? 'unknown' : 'Talker');
      expect(await worker.ask.items()).toEqual([address]);
    });

    it('to the sender identifies the sending actor, and is undefined outside actors', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there });
      const caller = await stage.system.spawn(Caller, undefined, { node: stage.here });
      expect(await caller.ask.askSender(worker)).toBe(true);
      expect(await worker.ask.sender()).toBeUndefined();
    });

    it('to the sender is the actor of an abort listener, not the actor that caused the abort', async () => {
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.there });
      const [other, caller] = [
        await stage.system.spawn(Worker),
        await stage.system.spawn(Caller, undefined, { node: stage.here }),
      ];
      caller.tell.askToCancel({ to: worker, other });
      await stage.lines(1);
      caller.tell.cancel();
      await stage.lines(2);
      expect(await other.ask.items()).toEqual([`${worker}`, `${worker}`]);
    });

    it('is not deeply equal to another ref, and does not expose the kernel to assertions', async () => {
      for (const node of ['main', stage.there]) {
        const one = await stage.system.spawn(Worker, undefined, { node });
        const other = await stage.system.spawn(Worker, undefined, { node });
        await Promise.all([one.ask.sum(), other.ask.sum()]);
        const objects = Object.entries(one).filter(([, value]) => typeof value === 'object');
        expect(objects.map(([key]) => key)).toEqual(['interface']);
        expect({ to: one }).toMatchObject({ to: one });
        expect({ to: one }).not.toMatchObject({ to: other });
        expect(one).not.toEqual(other);
        expect(isDeepStrictEqual(one, other)).toBe(false);
      }
    });

    it('has the node and the name of its actor', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.there, name: `named-${stage.here}` });
      expect([worker.node, worker.name, `${worker}`]).toEqual([
        stage.there,
        `named-${stage.here}`,
        `${stage.there}/named-${stage.here}`,
      ]);
      expect(await worker.ask.where()).toBe(stage.there);
    });
  });
});
