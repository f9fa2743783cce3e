import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { collectGarbage } from '../garbage.ts';
import { Reader, Streamer } from './fixtures/streamer.ts';
import { Undeclared } from './fixtures/undeclared.ts';
import { Worker } from './fixtures/worker.ts';
import { BRIEF, discard, onEveryHost } from './hosts.ts';

async function collect<T>(stream: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of stream) items.push(item);
  return items;
}

/** Blocks this thread, so that it reads nothing for this long. */
function holdUp(milliseconds: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
}

onEveryHost('streams', {}, (stage) => {
  const spawn = () => stage.system.spawn(Streamer, stage.journal, { node: stage.there });

  describe('a stream', () => {
    it('yields every item in order, and ends', async () => {
      const streamer = await spawn();
      const items: number[] = [];
      for await (const item of streamer.stream.numbers(500)) items.push(item);
      expect(items).toEqual(Array.from({ length: 500 }, (_, n) => n));
    });

    it('asks on behalf of its actor, even after an await', async () => {
      const worker = await stage.system.spawn(Worker, undefined, { node: stage.here });
      expect(await collect((await spawn()).stream.askedLater(worker))).toEqual([true]);
    });

    it('can be empty', async () => {
      const items = await collect((await spawn()).stream.numbers(0));
      expect(items).toEqual([]);
    });

    it('can be read by an actor', async () => {
      const reader = await stage.system.spawn(Reader, undefined, { node: stage.here });
      expect(await reader.ask.sum({ of: await spawn(), n: 200 })).toBe((199 * 200) / 2);
    });

    it('never runs ahead of its reader by more than its credit', async () => {
      const streamer = await spawn();
      const stream = streamer.stream.numbers(1_000, { credit: 8 });
      for (let n = 0; n < 20; n++) {
        await stream.next();
        expect(await streamer.ask.made()).toBeLessThanOrEqual(n + 1 + 8);
      }
      await stream.return?.();
    });

    it('starts on the first read', async () => {
      const streamer = await spawn();
      const stream = streamer.stream.numbers(10);
      expect(await streamer.ask.made()).toBe(0);
      expect(await stream.next()).toEqual({ done: false, value: 0 });
      await stream.return?.();
    });

    it('that is closed before it is read opens nothing, and leaves no abort listener', async () => {
      const { signal } = new AbortController();
      const stream = (await spawn()).stream.numbers(10, { signal });
      await stream.return?.();
      expect(await stream.next()).toEqual({ done: true, value: undefined });
      expect(getEventListeners(signal, 'abort')).toEqual([]);
    });

    it('lets its actor handle other messages between items', async () => {
      const streamer = await spawn();
      const reading = collect(streamer.stream.slowly(50));
      expect(await streamer.ask.made()).toBe(0);
      expect(await reading).toHaveLength(50);
    });

    it.each(['block', 'drop-oldest'] as const)(
      'does not count against its actor’s mailbox capacity (%s)',
      async (overflow) => {
        const mailbox = { capacity: 1, overflow };
        const streamer = await stage.system.spawn(Streamer, undefined, { node: stage.there, mailbox });
        const streams = [1, 2, 3].map(() => streamer.stream.rarely(undefined, { credit: 1_000_000 }));
        for (const stream of streams) await stream.next();
        await streamer.room();
        expect(await streamer.ask.made()).toBeGreaterThanOrEqual(3);
        for (const stream of streams) await stream.return?.();
      },
    );

    it('is kept separate from other streams of the same actor', async () => {
      const streamer = await spawn();
      const both = await Promise.all([collect(streamer.stream.slowly(20)), collect(streamer.stream.slowly(30))]);
      expect(both).toEqual([20, 30].map((n) => Array.from({ length: n }, (_, i) => i)));
    });

    it('rejects an invalid credit or signal', async () => {
      const streamer = await spawn();
      const credits = [0, 1.5, -1, Number.MAX_VALUE].map((credit) => ({ credit }));
      for (const options of [...credits, { signal: new AbortController() as never }])
        expect(() => streamer.stream.numbers(1, options)).toThrow(
          expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
        );
    });
  });

  describe('a handler that returns an async iterable without being an async generator', () => {
    const undeclared = () => stage.system.spawn(Undeclared, stage.journal, { node: stage.there });

    for (const kind of ['returned', 'compiled', 'bare', 'prepared'] as const) {
      it(`is a stream (${kind})`, async () => {
        const actor = await undeclared();
        expect(await collect(actor.stream[kind](200))).toEqual(Array.from({ length: 200 }, (_, n) => n));
      });
    }

    it('is also a stream for actors, and through refs received in messages', async () => {
      const reader = await stage.system.spawn(Reader, undefined, { node: stage.here });
      expect(await reader.ask.sumUndeclared({ of: await undeclared(), n: 200 })).toBe((199 * 200) / 2);
      // Wait for its last line, or it would appear in the next test's journal.
      await stage.lines(1);
    });

    it('runs its finally block when the reader leaves', async () => {
      const actor = await undeclared();
      for await (const n of actor.stream.returned(1_000)) if (n === 3) break;
      expect(await stage.lines(1)).toEqual(['finally']);
    });

    describe.each(['iterator', 'readable'] as const)('has its iterable closed (%s)', (what) => {
      it('if the reader leaves before the first item', async () => {
        const stream = (await undeclared()).stream.holding(what);
        void stream.next();
        await stream.return?.();
        expect(await stage.lines(1)).toEqual(['closed']);
      });

      it('if it is called with ask', async () => {
        const asked = (await undeclared()) as never as { ask: { holding(what: string): Promise<unknown> } };
        await expect(asked.ask.holding(what)).rejects.toMatchObject({ code: 'TROUPE_UNKNOWN_HANDLER' });
        expect(await stage.lines(1)).toEqual(['closed']);
      });

      it('if the reader has stopped waiting', async () => {
        const reader = await stage.system.spawn(Reader, undefined, { node: stage.here, shutdown: 'kill' });
        reader.tell.readLate({ of: await undeclared(), what });
        await stage.lines(1);
        await stage.system.stop(reader);
        expect(await stage.lines(2)).toEqual(['prepares', 'closed']);
      });
    });

    it('ends with its actor', async () => {
      const actor = await undeclared();
      const stream = actor.stream.prepared(1_000_000);
      await stream.next();
      await stage.system.stop(actor);
      await expect(collect(stream)).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED' });
    });

    it('rejects an ask, and its actor keeps running', async () => {
      const actor = await undeclared();
      const asked = actor as never as { ask: Record<'returned' | 'prepared', (n: number) => Promise<unknown>> };
      for (const kind of ['returned', 'prepared'] as const)
        await expect(asked.ask[kind](3)).rejects.toMatchObject({
          code: 'TROUPE_UNKNOWN_HANDLER',
          message: expect.stringContaining(`ref.stream.${kind}`),
        });
      expect(await actor.ask.calls()).toBe(2);
    });

    it('may throw instead', async () => {
      const actor = await undeclared();
      await expect(collect(actor.stream.throws())).rejects.toMatchObject({ message: 'no stream' });
    });

    it('is required: any other return value rejects the read, and the actor keeps running', async () => {
      const actor = await undeclared();
      const read = (actor as never as { stream: { plain(): AsyncIterable<unknown> } }).stream.plain();
      await expect(collect(read)).rejects.toMatchObject({
        code: 'TROUPE_UNKNOWN_HANDLER',
        message: expect.stringContaining('returned number'),
      });
      expect(await actor.ask.plain()).toBe(7);
    });
  });

  describe('a stream that is cancelled', () => {
    it('by a break runs the producer’s finally block', async () => {
      const streamer = await spawn();
      for await (const item of streamer.stream.forever(undefined, { credit: 4 })) if (item >= 3) break;
      expect(await stage.lines(1)).toEqual(['finally']);
      const made = await streamer.ask.made();
      expect(await streamer.ask.made()).toBe(made);
    });

    it('by a signal rejects the read with its reason, and runs the producer’s finally block', async () => {
      const streamer = await spawn();
      const controller = new AbortController();
      const reading = (async () => {
        for await (const item of streamer.stream.forever(undefined, { signal: controller.signal, credit: 4 }))
          if (item === 3) controller.abort(new Error('enough'));
      })();
      await expect(reading).rejects.toThrow('enough');
      expect(await stage.lines(1)).toEqual(['finally']);
    });

    it('by a signal yields no more items, even if all have already arrived', async () => {
      const streamer = await spawn();
      const controller = new AbortController();
      const stream = streamer.stream.numbers(3, { signal: controller.signal });
      await stream.next();
      // This longer stream is interleaved with the first, so the first has finished when it ends.
      await collect(streamer.stream.numbers(10));
      controller.abort(new Error('enough'));
      await expect(stream.next()).rejects.toThrow('enough');
      expect(await stream.next()).toEqual({ done: true, value: undefined });
    });

    it('by a signal that has already aborted opens nothing', async () => {
      const streamer = await spawn();
      const stream = streamer.stream.numbers(3, { signal: AbortSignal.abort(new Error('before')) });
      await expect(stream.next()).rejects.toThrow('before');
      expect(await streamer.ask.made()).toBe(0);
    });
  });

  describe('a step of a stream', () => {
    it('that is waiting is aborted when the reader leaves, without failing the actor', async () => {
      const streamer = await spawn();
      for await (const _ of streamer.stream.stuck()) {
        await stage.lines(1);
        break;
      }
      expect(await streamer.ask.made(undefined, { timeout: 4_000 })).toBe(1);
      expect(await stage.lines(2)).toEqual(['waits', 'finally']);
      expect(stage.events.filter((event) => event.type === 'failed')).toEqual([]);
    });

    it.each(['stuckLater', 'stuckAhead'] as const)(
      'that starts waiting after an await is also aborted (%s)',
      async (kind) => {
        const streamer = await spawn();
        for await (const _ of streamer.stream[kind]()) {
          await stage.lines(1);
          break;
        }
        expect(await streamer.ask.made()).toBe(1);
        expect(stage.events.filter((event) => event.type === 'failed')).toEqual([]);
      },
    );

    it('that is waiting for a reply is also aborted, along with the handler that it asked', async () => {
      const streamer = await spawn();
      const worker = await stage.system.spawn(Worker, stage.journal, { node: stage.here });
      for await (const _ of streamer.stream.stuckBehind(worker)) {
        await stage.lines(1);
        break;
      }
      expect(await streamer.ask.made(undefined, { timeout: 4_000 })).toBe(1);
      expect((await stage.lines(3)).sort()).toEqual(['aborted: TROUPE_ASK_CANCELLED', 'begun', 'finally']);
      expect(await worker.ask.sum()).toBe(0);
      expect(stage.events.filter((event) => event.type === 'failed')).toEqual([]);
    });

    it('uses the signal of the whole stream, which aborts if the stream ends early', async () => {
      const streamer = await spawn();
      for await (const item of streamer.stream.signalled(undefined, { credit: 4 })) if (item >= 8) break;
      expect(await stage.lines(1)).toEqual(['aborted: TROUPE_ASK_CANCELLED']);
      const stopped = streamer.stream.signalled(undefined, { credit: 4 });
      await stopped.next();
      await stage.system.stop(streamer);
      expect((await stage.lines(2))[1]).toBe('aborted: TROUPE_STOPPED');
    });

    it('has the actor that opened the stream as its sender', async () => {
      const streamer = await spawn();
      for await (const sender of streamer.stream.sender()) {
        expect(sender).toBeUndefined();
        break;
      }
      for (const node of [stage.here, stage.there]) {
        const reader = await stage.system.spawn(Reader, undefined, { node });
        expect(await reader.ask.sender(streamer)).toEqual([true, true]);
      }
    });
  });

  describe('a stream that is no longer read', () => {
    it('is logged and ended when it is garbage collected, but not while a read is pending', async () => {
      const [dropped, awaited] = [await spawn(), await spawn()];
      const last = await (async () => {
        const stream = awaited.stream.slowly(1_000_000);
        await stream.next();
        await dropped.stream.forever().next();
        return stream.next();
      })();
      await stage.until(async () => {
        collectGarbage();
        return (await stage.journal.ask.lines()).includes('finally');
      });
      const made = await dropped.ask.made();
      expect(await dropped.ask.made()).toBe(made);
      expect(last).toEqual({ done: false, value: 1 });
      // The other stream is now unreachable too, so its actor is released.
      await stage.until(() => {
        collectGarbage();
        return stage.warnings.filter((text) => text?.includes('garbage collected')).length === 2;
      });
    });

    it('ends when its await using block exits', async () => {
      const streamer = await spawn();
      {
        await using stream = streamer.stream.forever();
        expect(await stream.next()).toEqual({ done: false, value: 0 });
      }
      expect(await stage.lines(1)).toEqual(['finally']);
    });

    it('ends after its idle timeout, and rejects the next read', async () => {
      const streamer = await spawn();
      const stream = streamer.stream.forever(undefined, { idle: 50 });
      for (let n = 0; n < 5; n++) await stream.next();
      expect(await stage.lines(1)).toEqual(['finally']);
      await expect(stream.next()).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED', data: { idle: 50 } });
      expect(await stream.next()).toEqual({ done: true, value: undefined });
    });

    it('is not idle while its reader waits for an item', async () => {
      const streamer = await spawn();
      const items: number[] = [];
      for await (const item of streamer.stream.lazily(3, { idle: 30 })) items.push(item);
      expect(items).toEqual([0, 1, 2]);
      expect(() => streamer.stream.numbers(1, { idle: 0 })).toThrow(
        expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }),
      );
    });

    it('ends when the incarnation that opened it fails or stops', async () => {
      const streamer = await spawn();
      const reader = await stage.system.spawn(Reader, undefined, { node: stage.here });
      await reader.ask.begin(streamer);
      reader.tell.crash();
      await stage.lines(1);
      await reader.ask.begin(streamer);
      await stage.system.stop(reader);
      expect(await stage.lines(2)).toEqual(['finally', 'finally']);
    });

    it('reports the stop if its reader is told to stop before it opens', async () => {
      const busy = await stage.system.spawn(Worker, stage.journal, { node: stage.there, ...BRIEF });
      busy.tell.waitForAbort();
      await stage.lines(1);
      const reader = await stage.system.spawn(Worker, stage.journal, { node: stage.here, ...BRIEF });
      reader.tell.readUntilStopped(busy);
      await stage.lines(2);
      await discard(stage.system, reader);
      expect(await stage.lines(3)).toEqual(['begun', 'reads', 'TROUPE_STOPPED']);
      await discard(stage.system, busy);
      await stage.lines(4);
    });

    it('ends when its reader is revoked for not stopping in time', async () => {
      const streamer = await spawn();
      const reader = await stage.system.spawn(Reader, undefined, { node: stage.here, shutdown: 50 });
      reader.tell.readOn(streamer);
      await stage.until(async () => (await streamer.ask.made()) > 1);
      await discard(stage.system, reader);
      expect(await stage.lines(1)).toEqual(['finally']);
    });
  });

  describe('a stream that fails', () => {
    it('with an error in the producer yields the earlier items, then the error, then ends, and the actor fails', async () => {
      const streamer = await spawn();
      const stream = streamer.stream.failing();
      expect(await stream.next()).toEqual({ done: false, value: 1 });
      await expect(stream.next()).rejects.toThrow('the stream broke');
      expect(await stream.next()).toEqual({ done: true, value: undefined });
      await stage.until(() => stage.events.some((event) => event.type === 'restarted'));
    });

    it('with a Refusal passes it to the reader, and the actor keeps running', async () => {
      const streamer = await spawn();
      await expect(collect(streamer.stream.refusing())).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
      expect(await streamer.ask.made()).toBe(0);
      expect(stage.events.filter((event) => event.type === 'failed')).toEqual([]);
    });

    it('on an item that cannot be sent rejects the read, and the producer’s finally block can clean up', async () => {
      const streamer = await spawn();
      await expect(collect(streamer.stream.unsendable())).rejects.toMatchObject({
        code: 'TROUPE_VALUE_REFUSED',
      });
      // Answered by the next incarnation.
      await streamer.ask.made();
      expect(await stage.lines(1)).toEqual(['finally']);
    });

    it.runIf(stage.isThreaded)('on a queued shared item that cannot be encoded skips no items', async () => {
      const streamer = await spawn();
      let read = 0;
      const reading = async () => {
        // The lane to this node fills up in the meantime.
        for await (const _ of streamer.stream.sharedUnsendable(1_000, { credit: 2_000 })) if (read++ === 0) holdUp(300);
      };
      await expect(reading()).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED', data: { path: 'item.text' } });
      expect(read).toBe(1_000);
    });

    it.runIf(stage.isThreaded)(
      'with a queued error that cannot be encoded delivers its serializable fields',
      async () => {
        const streamer = await spawn();
        const stream = streamer.stream.refusingUnsendable(1_000, { credit: 2_000 });
        await stream.next();
        // The lane to this node fills up in the meantime.
        holdUp(200);
        const asked = streamer.ask.refuseUnsendable().catch((error: unknown) => error);
        await Promise.resolve();
        holdUp(200);
        const plain = { code: 'TROUPE_REFUSED', message: 'no more', unsent: expect.stringContaining('why.what') };
        expect(await asked).toMatchObject(plain);
        await expect(collect(stream)).rejects.toMatchObject(plain);
      },
    );

    it('by throwing undefined rejects the read rather than ending normally', async () => {
      const stream = (await spawn()).stream.failingWithNothing();
      expect(await stream.next()).toEqual({ done: false, value: 1 });
      await expect(stream.next()).rejects.toThrow('threw null or undefined');
    });

    it('because its actor failed or stopped rejects the read', async () => {
      for (const end of ['crash', 'stop'] as const) {
        const streamer = await spawn();
        const stream = streamer.stream.forever(undefined, { credit: 2 });
        await stream.next();
        if (end === 'crash') streamer.tell.crash();
        else await stage.system.stop(streamer);
        await expect(
          (async () => {
            for (;;) if ((await stream.next()).done) return;
          })(),
        ).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED' });
      }
      await stage.until(async () => (await stage.journal.ask.lines()).length === 2);
    });

    it('because its actor ended just after opening it rejects the read', async () => {
      for (const end of ['crash', 'leave'] as const) {
        const streamer = await spawn();
        await expect(streamer.stream.openedBefore(end).next()).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED' });
      }
      const streamer = await spawn();
      await expect(streamer.stream.openedAndLeft().next()).rejects.toMatchObject({ code: 'TROUPE_STREAM_CLOSED' });
    });

    it('because the actor has stopped rejects the first read', async () => {
      const streamer = await spawn();
      await stage.system.stop(streamer);
      await expect(streamer.stream.numbers(1).next()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
    });
  });
});

onEveryHost('a stream that is opened just after its deadline', { askTimeout: 1_000 }, (stage) => {
  it('gives its reader an item or a timeout, and never leaves it waiting', async () => {
    const stream = (await stage.system.spawn(Undeclared, stage.journal, { node: stage.there })).stream.overdue();
    const first = await stream.next().catch(({ code }: { code: string }) => code);
    expect([{ done: false, value: 0 }, 'TROUPE_ASK_TIMEOUT']).toContainEqual(first);
    await stream.return?.();
  });
});
