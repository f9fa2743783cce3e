import { describe, expect, it, vi } from 'vitest';
import type { Context } from '../api/context.ts';
import type { RefOf } from '../api/definition.ts';
import { defineActor } from '../api/definition.ts';
import type { Cell } from '../cell/cell.ts';
import type { ActorRef } from '../send/ref.ts';
import { Supervisor } from '../supervision/supervisor.ts';
import { testSystem } from '../testkit/index.ts';

function expectQuiet(system: ReturnType<typeof testSystem>): void {
  const { enqueued, ended } = system.counters().get('main') ?? {};
  expect([ended, system.kernel.dispatcher.isIdle]).toEqual([enqueued, true]);
}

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

/** Simulates a runtime bug: ending an incarnation throws, `times` times. */
function breakEnds(system: ReturnType<typeof testSystem>, times: number): void {
  const ended = vi.spyOn(system.kernel.links, 'incarnationEnded');
  for (let time = 0; time < times; time++)
    ended.mockImplementationOnce(() => {
      throw new Error('the runtime is broken');
    });
}

it('a message is not charged for the time since an ask that was never delivered', async () => {
  await using system = testSystem();
  const plain = await system.spawn(Plain);
  await expect(plain.ask.ping(undefined, { signal: AbortSignal.abort() })).rejects.toThrow();
  await system.advance(1_000);
  plain.tell.ping();
  await system.settle();
  expect(system.counters().get('main')?.slowMessages).toBe(0);
});

describe('an error thrown by the runtime', () => {
  for (const kind of ['crash', 'crashLater'] as const)
    it(`ends only the current actor (${kind}), and leaves no actor marked as running`, async () => {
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
      // If the dead actor were still marked as running, this would be rejected as an ask to itself.
      await expect(broken.ask.ping()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
      expect(system.logs.filter(({ level }) => level === 'fatal')).toMatchObject([
        {
          text: 'an actor could not be stopped in order and was forcibly ended',
          fields: { err: { message: 'the runtime is broken' } },
        },
      ]);
      expectQuiet(system);
    });

  it('does not crash the node even if the forced end also throws', async () => {
    await using system = testSystem();
    const [broken, other] = [await system.spawn(Plain), await system.spawn(Plain)];
    breakEnds(system, 2);
    broken.tell.crash();
    expect(await other.ask.ping()).toBe('pong');
    await expect(broken.ask.ping()).rejects.toMatchObject({ code: 'TROUPE_DEAD_REF' });
  });
});

it('an actor that is forcibly ended also stops its children', async () => {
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

describe('a host task', () => {
  it('runs the actors that it scheduled without a microtask, and later turns use microtasks again', async () => {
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

describe('an end-of-turn task', () => {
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

  it('fails only its own actor if it throws', async () => {
    await using system = testSystem();
    const [closing, other] = [await system.spawn(Closing), await system.spawn(Plain)];
    task = () => {
      throw new Error('the runtime is broken');
    };
    closing.tell.close();
    await system.settle();
    expect(await other.ask.ping()).toBe('pong');
    expectQuiet(system);
    expect(system.counters().get('main')).toMatchObject({ failed: 1, serving: 0 });
  });

  it('runs after the outbound messages of the turn are flushed', async () => {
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

  it('is not charged to the messages before or after it', async () => {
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
  describe('of actors woken by timers', () => {
    const served: number[] = [];
    /** How long a message takes, by actor number. */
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
      /**
       * Sends each actor one message. The first `due` actors get theirs last, from timers, and those in `ending` are
       * then stopped.
       *
       * @returns the order in which the actors ran
       */
      const order = async (due: number, ending: readonly number[] = []): Promise<readonly number[]> => {
        served.length = 0;
        dispatcher.expectRun(host.clock.now());
        for (const actor of actors.slice(due)) actor.tell.serve();
        dispatcher.whileDue(() => {
          for (const actor of actors.slice(0, due)) actor.tell.serve();
        });
        for (const number of ending)
          void system.kernel.lifecycle.stop((actors[number] as unknown as ActorRef).cell as Cell);
        dispatcher.runNow();
        await system.settle();
        return [...served];
      };
      return { order, [Symbol.asyncDispose]: () => system[Symbol.asyncDispose]() };
    }

    it('come before those of other queued actors, in timer order', async () => {
      takes = () => 0;
      await using actors = await numbered(600);
      for (const due of [1, 300, 599])
        expect(await actors.order(due)).toEqual(Array.from({ length: 600 }, (_, number) => number));
    });

    it('are not promoted again until the other actors have had as much time', async () => {
      takes = (number) => (number === 0 ? 2 : 0.1);
      await using actors = await numbered(11);
      const others = [1, 2, 3, 4, 5, 6, 7, 8, 9, 10];
      expect(await actors.order(1)).toEqual([0, ...others]);
      expect(await actors.order(1)).toEqual([...others, 0]);
      expect(await actors.order(1)).toEqual([0, ...others]);
    });

    it('are promoted again once the run queue has been empty', async () => {
      takes = (number) => (number === 0 ? 1_000 : 0.1);
      await using actors = await numbered(2);
      expect(await actors.order(1)).toEqual([0, 1]);
      takes = () => 0.1;
      expect(await actors.order(2)).toEqual([0, 1]);
      expect(await actors.order(1)).toEqual([0, 1]);
    });

    it('are not charged for the time of other actors if they stop before running', async () => {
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
      /** Sends one message to itself and many to the other actor. */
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

  it('an actor that has sent many messages yields to others before its next message', async () => {
    await using system = testSystem();
    other = await system.spawn(Taker);
    const sender = await system.spawn(Sender);
    sender.tell.send(40);
    await system.settle();
    // A batch is up to 64 messages, and each message of the sender produces 600.
    const meanwhile = seen.slice(0, seen.lastIndexOf('send')).filter((what) => what === 'take');
    expect(meanwhile.length).toBeGreaterThan(3);
  });
});
