import { describe, expect, it, vi } from 'vitest';
import type { Context } from './context.ts';
import type { RefOf } from './definition.ts';
import { defineActor } from './definition.ts';
import { Supervisor } from './supervision/supervisor.ts';
import { testSystem } from './testkit/index.ts';

const Plain = defineActor(import.meta, 'Plain', {
  init: () => ({}),
  hooks: { stopped: () => {} },
  on: {
    crash() {
      throw new Error('crashed');
    },
    async crashLater(_state, _none: undefined, ctx) {
      await ctx.sleep(1);
      throw new Error('crashed');
    },
    ping: () => 'pong',
  },
});

/** As a defect of the runtime would: the end of an incarnation throws, `times` times. */
function breakEnds(system: ReturnType<typeof testSystem>, times: number): void {
  const ended = vi.spyOn(system.kernel.links, 'incarnationEnded');
  for (let time = 0; time < times; time++)
    ended.mockImplementationOnce(() => {
      throw new Error('the runtime is broken');
    });
}

it('a message is not slow for the time that has passed since an ask that came to nothing', async () => {
  await using system = testSystem();
  const plain = await system.spawn(Plain);
  await expect(plain.ask.ping(undefined, { signal: AbortSignal.abort() })).rejects.toThrow();
  await system.advance(1_000);
  plain.tell.ping();
  await system.settle();
  expect(system.counters().get('main')?.slowMessages).toBe(0);
});

describe('an error that is no handler’s', () => {
  for (const kind of ['crash', 'crashLater'] as const)
    it(`ends the actor that was served (${kind}) and no other: those that wait are served, and who asks from outside is nobody`, async () => {
      await using system = testSystem();
      const [broken, other] = [await system.spawn(Plain), await system.spawn(Plain)];
      breakEnds(system, 1);
      broken.tell[kind]();
      broken.tell.ping();
      const [waiting, answer] = [broken.ask.ping(), other.ask.ping()];
      const refused = expect(waiting).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
      await system.advance(1);
      await refused;
      expect(await answer).toBe('pong');
      // The scope is nobody's again: an ask of the dead actor would be one of itself.
      await expect(broken.ask.ping()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
      expect(system.logs.filter(({ level }) => level === 'fatal')).toMatchObject([
        {
          text: 'an actor could not end in order, and was ended',
          fields: { err: { message: 'the runtime is broken' } },
        },
      ]);
      expect(system.kernel.isQuiet).toBe(true);
    });

  it('in what follows the end by force ends neither the node', async () => {
    await using system = testSystem();
    const [broken, other] = [await system.spawn(Plain), await system.spawn(Plain)];
    breakEnds(system, 2);
    broken.tell.crash();
    expect(await other.ask.ping()).toBe('pong');
    await expect(broken.ask.ping()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
  });
});

it('an actor that is ended by force takes its children with it', async () => {
  await using system = testSystem();
  const Parent = defineActor(import.meta, 'Parent', {
    init: () => ({}),
    on: {
      bear: async (_state, name: string, ctx) => void (await ctx.spawn(Plain, undefined, { name })),
      crash() {
        throw new Error('crashed');
      },
    },
  });
  const parent = await system.spawn(Parent);
  await parent.ask.bear('child');
  vi.spyOn(Supervisor.prototype, 'over').mockImplementationOnce(() => {
    throw new Error('the runtime is broken');
  });
  parent.tell.crash();
  await system.settle();
  expect(await system.whereis('child')).toBeUndefined();
});

describe('a task of the host', () => {
  it('serves what it has scheduled itself, without a microtask; after it, microtasks serve again', async () => {
    await using system = testSystem();
    const { dispatcher } = system.kernel;
    const soon = vi.spyOn(system.kernel.host.turns, 'soon');
    const actor = await system.spawn(Plain);
    soon.mockClear();
    dispatcher.expectRun(system.kernel.host.clock.now());
    const answer = actor.ask.ping();
    expect(soon).not.toHaveBeenCalled();
    expect(dispatcher.isIdle).toBe(false);
    dispatcher.runNow();
    expect(dispatcher.isIdle).toBe(true);
    expect(await answer).toBe('pong');
    const other = actor.ask.ping();
    expect(soon).toHaveBeenCalledTimes(1);
    expect(await other).toBe('pong');
  });
});

describe('what an actor has done at the close of a turn', () => {
  let task = (): void => {};
  const Closing = defineActor(import.meta, 'Closing', {
    init: () => ({}),
    on: {
      close(_state, _none: undefined, ctx) {
        const { cell } = ctx as unknown as Context;
        cell.kernel.dispatcher.close.add(cell, () => task());
      },
    },
  });

  it('fails that actor where it throws: the others are served', async () => {
    await using system = testSystem();
    const [closing, other] = [await system.spawn(Closing), await system.spawn(Plain)];
    task = () => {
      throw new Error('the runtime is broken');
    };
    closing.tell.close();
    await system.settle();
    expect(await other.ask.ping()).toBe('pong');
    expect(system.kernel.isQuiet).toBe(true);
    expect(system.counters().get('main')).toMatchObject({ failed: 1, serving: 0 });
  });

  it('follows the publishing of what the turn has sent', async () => {
    await using system = testSystem();
    const closing = await system.spawn(Closing);
    await system.settle();
    const order: string[] = [];
    const flush = vi.spyOn(system.kernel.host.transport, 'flush').mockImplementation(() => order.push('published'));
    task = () => order.push('task');
    closing.tell.close();
    await system.settle();
    flush.mockRestore();
    expect(order.slice(0, 2)).toEqual(['published', 'task']);
  });

  it('makes no message slow, before it or after', async () => {
    await using system = testSystem();
    const [closing, other] = [await system.spawn(Closing), await system.spawn(Plain)];
    const { clock } = system.kernel.host;
    const now = clock.now();
    let spent = 0;
    vi.spyOn(clock, 'now').mockImplementation(() => now + spent);
    task = () => {
      spent += 1_000;
      other.tell.ping();
    };
    closing.tell.close();
    other.tell.ping();
    await system.settle();
    expect(spent).toBe(1_000);
    expect(system.counters().get('main')?.slowMessages).toBe(0);
  });
});

describe('turns', () => {
  describe('of whom timers tell something', () => {
    const served: number[] = [];
    /** What a message takes, by the actor's number. */
    let takes: (number: number) => number = () => 0;
    let spent = 0;
    const Numbered = defineActor(import.meta, 'Numbered', {
      init: (number: number) => ({ number }),
      on: {
        serve({ number }) {
          served.push(number);
          spent += takes(number);
        },
      },
    });

    async function numbered(count: number) {
      const system = testSystem();
      const actors = await Promise.all(Array.from({ length: count }, (_, number) => system.spawn(Numbered, number)));
      const { dispatcher, host } = system.kernel;
      const now = host.clock.now();
      vi.spyOn(host.clock, 'now').mockImplementation(() => now + spent);
      /** Each is told once, the first `due` of them last, by timers; some end then. @returns who came when */
      const order = async (due: number, ending: readonly number[] = []): Promise<readonly number[]> => {
        served.length = 0;
        dispatcher.expectRun(host.clock.now());
        for (const actor of actors.slice(due)) actor.tell.serve();
        dispatcher.whileDue(() => {
          for (const actor of actors.slice(0, due)) actor.tell.serve();
        });
        for (const number of ending) void system.stop(actors[number] as RefOf<typeof Numbered>);
        dispatcher.runNow();
        await system.settle();
        return [...served];
      };
      return { order, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
    }

    it('come before those that wait, in the order of the timers', async () => {
      takes = () => 0;
      await using actors = await numbered(600);
      for (const due of [1, 300, 599])
        expect(await actors.order(due)).toEqual(Array.from({ length: 600 }, (_, number) => number));
    });

    it('but where they take all the time, not again until the others have had as much', async () => {
      takes = (number) => (number === 0 ? 2 : 0.1);
      await using actors = await numbered(11);
      const others = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
      expect(await actors.order(1)).toEqual([0, ...others]);
      expect(await actors.order(1)).toEqual([...others, 0]);
      expect(await actors.order(1)).toEqual([0, ...others]);
    });

    it('and owe nothing once nobody waits', async () => {
      takes = (number) => (number === 0 ? 1_000 : 0.1);
      await using actors = await numbered(2);
      expect(await actors.order(1)).toEqual([0, 1]);
      takes = () => 0.1;
      expect(await actors.order(2)).toEqual([0, 1]);
      expect(await actors.order(1)).toEqual([0, 1]);
    });

    it('have no part in the time of others where they end before their turn', async () => {
      takes = () => 0.1;
      await using actors = await numbered(6);
      expect(await actors.order(3, [0, 1, 2])).toEqual([3, 4, 5]);
      expect(await actors.order(4)).toEqual([3, 4, 5]);
    });
  });

  const seen: string[] = [];
  const Sender = defineActor(import.meta, 'Sender', {
    init: () => ({}),
    on: {
      /** To itself again, and many to the other. */
      send(_state, left: number, ctx) {
        seen.push('send');
        for (let i = 0; i < 600; i++) other.tell.take();
        if (left > 0) (ctx.self as RefOf<typeof Sender>).tell.send(left - 1);
      },
    },
  });
  let taken = 0;
  const Taker = defineActor(import.meta, 'Taker', {
    init: () => ({}),
    mailbox: { capacity: 100_000 },
    on: {
      take() {
        if (taken++ % 600 === 0) seen.push('take');
      },
    },
  });
  let other: RefOf<typeof Taker>;

  it('who has sent much lets others have their turn before its next message', async () => {
    await using system = testSystem();
    other = await system.spawn(Taker);
    const sender = await system.spawn(Sender);
    sender.tell.send(40);
    await system.settle();
    // A turn is 64 messages, and each of the sender's makes 600.
    const meanwhile = seen.slice(0, seen.lastIndexOf('send')).filter((what) => what === 'take');
    expect(meanwhile.length).toBeGreaterThan(3);
  });
});
