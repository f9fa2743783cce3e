/** Publishing ends as a tell to each subscriber would, between threads and between processes. Time is virtual. */

import { createSystem, defineActor, defineTopic, type MailboxOptions, type Ref, type RefOf, type System } from 'troupe';
import { nats } from 'troupe/nats';
import { defineProcessSimulation, RandomChooser, runProcesses, type SimulatedProcess } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';

/** The overflow allowance of 8 MiB holds about 40 of these. */
const PADDING = 'x'.repeat(100_000);
const LONG = { timeout: 600_000 };
const FOREVER = 3_600_000;

type Item = readonly [publisher: number, number: number, padding: unknown];
const ITEMS = defineTopic<Item>('items');
const OTHER = defineTopic<Item>('other');
const UNLISTED = defineTopic<Item>('unlisted');

interface Role {
  readonly id: number;
  readonly topic?: 'items' | 'other';
  /** It slowly publishes two items on the other topic for each one. */
  readonly echoes?: boolean;
}

const Party = defineActor(import.meta, 'Party', {
  init: (role: Role) => ({ ...role, sent: 0, taken: {} as Record<number, number[]> }),
  hooks: {
    started({ topic }, ctx) {
      if (topic !== undefined) ctx.subscribe(topic === 'items' ? ITEMS : OTHER, 'take');
    },
  },
  on: {
    id: (state) => state.id,
    sent: (state) => state.sent,
    taken: (state) => state.taken,
    async take(state, item: Item, ctx) {
      (state.taken[item[0]] ??= []).push(item[1]);
      if (!state.echoes) return;
      await ctx.sleep(10);
      for (let n = 0; n < 2; n++) ctx.publish(OTHER, [item[0], 2 * item[1] + n, PADDING]);
    },
    /** Stalls, and then asks another actor, which may be waiting for this one. */
    async stall(_state, [delay, other]: [number, Ref<{ id(): number }>?], ctx) {
      await ctx.sleep(delay);
      await other?.ask.id(undefined, LONG);
    },
    async unsubscribeAndStall(_state, delay: number, ctx) {
      await ctx.sleep(delay);
      ctx.unsubscribe(ITEMS);
      await ctx.sleep(FOREVER);
    },
    /** Publishes, or tells each of the given actors. */
    burst(state, [count, to]: [number, Ref<{ take(item: Item): void }>[]?], ctx) {
      for (let n = 0; n < count; n++) {
        const item = [state.id, state.sent++, PADDING] as const;
        if (to === undefined) ctx.publish(ITEMS, item);
        else for (const ref of to) ref.tell.take(item);
      }
    },
    /** Publishes in each of many messages, and so can be paused between them. */
    chain(state, count: number, ctx) {
      ctx.publish(ITEMS, [state.id, state.sent++, PADDING]);
      if (state.sent < count) ctx.self.tell.chain(count);
    },
    publishUnsendable(state, [isListed, isLarge]: [boolean, boolean], ctx) {
      try {
        ctx.publish(isListed ? ITEMS : UNLISTED, [
          state.id,
          0,
          isLarge ? 'x'.repeat(2 ** 24) : new SharedArrayBuffer(4),
        ]);
        return 'published';
      } catch (error) {
        return (error as { code: string }).code;
      }
    },
    async loop(state, count: number, ctx) {
      while (state.sent < count) {
        await ctx.room(ITEMS);
        ctx.publish(ITEMS, [state.id, state.sent++, PADDING]);
      }
    },
  },
});
type PartyRef = RefOf<typeof Party>;

const PLACES = ['a/main', 'a/n1', 'a/n2', 'b/main', 'b/n1'] as const;
interface Cast extends Role {
  readonly place: (typeof PLACES)[number];
  readonly mailbox?: MailboxOptions<never>;
}

interface Stage {
  readonly system: System;
  readonly sleep: (delay: number) => Promise<void>;
  /** The actors, in the order of the cast. */
  readonly refs: readonly [PartyRef, PartyRef, ...PartyRef[]];
  /** The numbers that a listener on the main node of process `a` has received, by publisher. */
  readonly heard: Record<number, number[]>;
}

async function main({ name, sleep }: SimulatedProcess<unknown>) {
  const cluster = nats({ servers: '127.0.0.1:4222', name: 'test', process: name });
  return { system: await createSystem({ nodes: ['n1', 'n2'], definitions: [Party, ITEMS, OTHER], cluster }), sleep };
}

/** Runs a scenario in process `a`. `kill` names a node that exits after two seconds. */
async function run<T>(cast: readonly Cast[], scenario: (stage: Stage) => Promise<T>, kill?: string): Promise<T> {
  let result: T | undefined;
  const simulation = defineProcessSimulation({
    name: 'slow-subscribers',
    processes: { a: main, b: main },
    faults: false,
    async run(world) {
      await Promise.all(world.processes.map(world.whenUp));
      await world.sleep(1_000);
      for (const { place, mailbox = {}, ...role } of cast) {
        const [process, node] = place.split('/') as ['a', string];
        const options = { node, mailbox, offer: `${role.id}`, restart: 'temporary', shutdown: 'kill' } as const;
        await world.call(process, async ({ system }) => void (await system.spawn(Party, role, options)));
      }
      const running = world.call(
        'a',
        async ({ system, sleep }) => {
          const refs = await Promise.all(cast.map(async ({ id }) => (await system.find(`${id}`))[0]));
          const heard: Stage['heard'] = {};
          system.subscribe(ITEMS, ([publisher, number]) => (heard[publisher] ??= []).push(number));
          return await scenario({ system, sleep, refs: refs as never, heard });
        },
        LONG,
      );
      if (kill !== undefined) {
        const [process, node] = kill.split('/') as ['a', string];
        await world.sleep(2_000);
        await world.call(process, ({ system }) => system.kill(node));
      }
      result = await running;
    },
  });
  expect((await runProcesses(simulation, new RandomChooser(1))).violation?.message).toBeUndefined();
  return result as T;
}

const upTo = (length: number): number[] => Array.from({ length }, (_, n) => n);
const takenBy = (ref: PartyRef) => ref.room().then(() => ref.ask.taken(undefined, LONG));
/** Returns false if `send` throws TROUPE_MAILBOX_FULL. */
function isAccepted(send: () => void): boolean {
  try {
    send();
    return true;
  } catch (error) {
    expect(error).toMatchObject({ code: 'TROUPE_MAILBOX_FULL' });
    return false;
  }
}
/** Resolves with whether the actor has handled its queued messages within a second. */
const isIdle = (ref: PartyRef): Promise<boolean> =>
  ref.ask.id(undefined, { timeout: 1_000 }).then(
    () => true,
    () => false,
  );

it.each(upTo(repetitions(12)))('subscribers receive what plain tells deliver, seed %i', async (seed) => {
  const chooser = new RandomChooser(seed);
  const draw = (n: number): number => chooser.choose('plan', n);
  const cast = upTo(4).map((id): Cast => {
    // The first two publish. The second may also subscribe.
    const place = PLACES[draw(PLACES.length)] as Cast['place'];
    return id > 1 || (id === 1 && draw(2) === 0)
      ? { id, place, topic: 'items', mailbox: { capacity: 8 + draw(24) } }
      : { id, place };
  });
  const stalls = cast.map(() => [draw(3_000), draw(2) === 0] as const);
  const bursts = upTo(6).map(() => [draw(3), 20 + draw(40), draw(200)] as const);
  const outcomeOf = (isPublished: boolean) =>
    run(cast, async ({ system, refs, sleep }) => {
      const subscribers = refs.filter((_, id) => cast[id]?.topic !== undefined);
      for (const [id, [delay, asks]] of stalls.entries())
        if (id > 1) refs[id]?.tell.stall(asks ? [delay, refs[0]] : [delay]);
      let sent = 0;
      const sendsOf = (item: Item): (() => void)[] =>
        isPublished ? [() => system.publish(ITEMS, item)] : subscribers.map((ref) => () => ref.tell.take(item));
      for (const [publisher, count, pause] of bursts) {
        const sends =
          publisher < 2
            ? [() => refs[publisher]?.tell.burst(isPublished ? [count] : [count, subscribers])]
            : upTo(count).flatMap(() => sendsOf([publisher, sent++, PADDING]));
        for (const send of sends) while (!isAccepted(send)) await sleep(50);
        await sleep(pause);
      }
      await sleep(10_000);
      return await Promise.all(subscribers.map(takenBy));
    });
  const told = await outcomeOf(false);
  const total = bursts.reduce((sum, [, count]) => sum + count, 0);
  for (const taken of told) expect(Object.values(taken).flat()).toHaveLength(total);
  expect(await outcomeOf(true)).toEqual(told);
});

it.each(['a/main', 'a/n1'] as const)(
  'a publisher on %s gets an error for a value that cannot cross processes',
  async (place) => {
    const cast: Cast[] = [
      { id: 0, place },
      { id: 1, place: 'b/n1', topic: 'items' },
    ];
    const outcome = await run(cast, async ({ refs: [from, to], sleep, heard }) => {
      const codes = [];
      for (const listed of [true, false])
        for (const isLarge of [true, false]) codes.push(await from.ask.publishUnsendable([listed, isLarge]));
      await from.ask.burst([2]);
      await sleep(500);
      return [codes, await takenBy(to), heard];
    });
    const codes = ['TROUPE_VALUE_REFUSED', 'TROUPE_VALUE_REFUSED', 'published', 'published'];
    expect(outcome).toEqual([codes, { 0: [0, 1] }, { 0: [0, 1] }]);
  },
);

describe.each([
  ['another thread', 'a/n2'],
  ['a thread of another process', 'b/n1'],
] as const)('a slow subscriber on %s', (_name, place) => {
  const publisher: Cast = { id: 0, place: 'a/n1' };
  const slow: Cast = { id: 1, place, topic: 'items', mailbox: { capacity: 4 } };
  /** Sends more than the buffers take, in bursts. */
  const flood = async ({ refs: [from], sleep }: Stage): Promise<void> => {
    for (let n = 0; n < 10; n++) await sleep(50).then(() => from.tell.burst([10]));
  };

  it('pauses a publishing actor, and no other topic', async () => {
    const outcome = await run([publisher, slow, { id: 2, place, topic: 'other' }], async (stage) => {
      const [from, to, neighbour] = stage.refs;
      to.tell.stall([5_000]);
      await flood(stage);
      const wasIdle = await isIdle(from);
      stage.system.publish(OTHER, [7, 7, '']);
      await stage.sleep(100);
      const other = await neighbour?.ask.taken(undefined, { timeout: 200 });
      await stage.sleep(5_000);
      return [wasIdle, other, await takenBy(to), stage.heard];
    });
    expect(outcome).toEqual([false, { 7: [7] }, { 0: upTo(100) }, { 0: upTo(100) }]);
  });

  it('holds back a handler that awaits room, even one that the subscriber depends on', async () => {
    const outcome = await run([publisher, slow], async ({ refs: [from, to], sleep, heard }) => {
      to.tell.stall([3_000]);
      from.tell.loop(250);
      await sleep(2_000);
      const early = heard[0]?.length as number;
      await sleep(5_000);
      const taken = await takenBy(to);
      to.tell.stall([1_000, from]);
      await sleep(100);
      await from.ask.loop(400, LONG);
      await sleep(1_000);
      return [early < 250, taken, await takenBy(to)];
    });
    expect(outcome).toEqual([true, { 0: upTo(250) }, { 0: upTo(400) }]);
  });

  it('makes the application get an error, and no subscriber the rejected payload', async () => {
    const [sent, ...received] = await run([publisher, slow], async ({ system, refs: [, to], sleep, heard }) => {
      to.tell.stall([20_000]);
      // It takes a megabyte of memory, but little time to simulate.
      const padding = new Array(2 ** 17);
      let sent = 0;
      for (; sent < 200 && isAccepted(() => system.publish(ITEMS, [9, sent, padding])); sent++) await sleep(20);
      system.publish(OTHER, [9, 0, padding]);
      await system.room(ITEMS);
      system.publish(ITEMS, [9, sent, '']);
      await sleep(100);
      return [sent, await takenBy(to), heard] as const;
    });
    expect(sent).toBeLessThan(200);
    expect(received).toEqual([{ 9: upTo(sent + 1) }, { 9: upTo(sent + 1) }]);
  });

  it.each(['unsubscribes', 'exits with its node'])('releases the publisher when it %s', async (end) => {
    const scenario = async (stage: Stage) => {
      const [from, to] = stage.refs;
      if (end === 'unsubscribes') to.tell.unsubscribeAndStall(2_000);
      else to.tell.stall([FOREVER]);
      await flood(stage);
      const wasIdle = await isIdle(from);
      return [wasIdle, await from.ask.sent(undefined, { timeout: 10_000 })];
    };
    expect(await run([publisher, slow], scenario, end === 'unsubscribes' ? undefined : place)).toEqual([false, 100]);
  });

  it('keeps a dropping rule, and pauses no publisher with it', async () => {
    const dropping: Cast = { ...slow, mailbox: { capacity: 4, overflow: 'drop-oldest' } };
    const outcome = await run([publisher, dropping], async (stage) => {
      const [from, to] = stage.refs;
      to.tell.stall([3_000]);
      await flood(stage);
      return [await isIdle(from), await takenBy(to)];
    });
    expect(outcome).toEqual([true, { 0: [96, 97, 98, 99] }]);
  });

  it('does not deadlock in a cycle of topics', async () => {
    const cast: Cast[] = [
      { ...publisher, topic: 'other', mailbox: { capacity: 4 } },
      { ...slow, echoes: true },
    ];
    const taken = await run(cast, async ({ refs: [from, to], sleep }) => {
      to.tell.stall([500]);
      await sleep(100);
      from.tell.chain(150);
      await sleep(20_000);
      return [await takenBy(from), await takenBy(to)];
    });
    expect(taken).toEqual([{ 0: upTo(300) }, { 0: upTo(150) }]);
  });
});
