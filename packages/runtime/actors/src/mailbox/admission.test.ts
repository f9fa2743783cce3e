import { describe, expect, it } from 'vitest';
import { defineActor } from '../api/definition.ts';
import type { ActorRef, Ref } from '../send/ref.ts';
import { testSystem } from '../testkit/index.ts';

interface Peer {
  take(n: number): void;
  ping(): string;
  flood(order: { to: Ref<Peer>; count: number }): void;
  askAfter(order: { who: Ref<Peer>; delay: number }): Promise<string>;
  newest(n: number): void;
  awaitRoom(at: Ref<Peer>): Promise<void>;
}

const PeerActor = defineActor(import.meta, 'Peer', {
  init: () => ({ taken: [] as number[] }),
  mailbox: { capacity: 4, kinds: { newest: { overflow: 'coalesce' } } },
  on: {
    newest(state, n: number) {
      state.taken.push(n);
    },
    /** Awaits `room()` before each message. */
    async floodPolitely(_state, { to, count }: { to: Ref<Peer>; count: number }, ctx) {
      await ctx.sleep(1);
      for (let n = 0; n < count; n++) {
        await to.room();
        to.tell.take(n);
      }
    },
    awaitRoom: (_state, at: Ref<Peer>) => at.room(),
    replace(_state, { to, count }: { to: Ref<Peer>; count: number }) {
      for (let n = 0; n < count; n++) to.tell.newest(n);
    },
    take(state, n: number) {
      state.taken.push(n);
    },
    taken: (state) => state.taken,
    ping: () => 'pong',
    flood(_state, { to, count }: { to: Ref<Peer>; count: number }) {
      for (let n = 0; n < count; n++) to.tell.take(n);
    },
    async askAfter(_state, { who, delay }: { who: Ref<Peer>; delay: number }, ctx) {
      await ctx.sleep(delay);
      return who.ask.ping();
    },
  },
});

describe('a blocked sender', () => {
  it('is resumed if the receiver is waiting for its reply', async () => {
    await using system = testSystem();
    const [asks, floods] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
    const answer = asks.ask.askAfter({ who: floods, delay: 10 });
    await system.settle();
    floods.tell.flood({ to: asks, count: 9 });
    await system.settle();
    expect(system.counters().get('main')).toMatchObject({ blocked: 1, blockCyclesBroken: 0 });
    await system.advance(1_000);
    expect(await answer).toBe('pong');
    expect(system.counters().get('main')?.blockCyclesBroken).toBe(1);
    expect(await asks.ask.taken()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
  });

  it('stays paused if there is no deadlock', async () => {
    await using system = testSystem();
    const [busy, floods] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
    const other = await system.spawn(PeerActor);
    const answer = busy.ask.askAfter({ who: other, delay: 2_000 });
    await system.settle();
    floods.tell.flood({ to: busy, count: 9 });
    const pong = floods.ask.ping();
    let isAnswered = false;
    void pong.then(() => {
      isAnswered = true;
    });
    await system.advance(1_900);
    expect(isAnswered).toBe(false);
    await system.advance(200);
    expect([await answer, await pong]).toEqual(['pong', 'pong']);
  });
});

describe('a handler that awaits room', () => {
  it('is resumed if the receiver is also awaiting room in its mailbox', async () => {
    await using system = testSystem();
    const [one, other] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
    one.tell.floodPolitely({ to: other, count: 9 });
    other.tell.floodPolitely({ to: one, count: 9 });
    await system.advance(10_000);
    for (const peer of [one, other]) expect(await peer.ask.taken()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
  });

  it('is resumed if the receiver is waiting for its reply, or is the same actor', async () => {
    await using system = testSystem();
    const [asks, floods] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
    const answer = asks.ask.askAfter({ who: floods, delay: 10 });
    await system.settle();
    floods.tell.floodPolitely({ to: asks, count: 6 });
    await system.advance(4_000);
    expect(await answer).toBe('pong');
    asks.tell.floodPolitely({ to: asks, count: 6 });
    await system.advance(4_000);
    expect(await asks.ask.taken()).toEqual([0, 1, 2, 3, 4, 5, 0, 1, 2, 3, 4, 5]);
  });
});

it('a sender that awaits room before each message can fill the mailbox of a busy actor', async () => {
  await using system = testSystem();
  const [busy, other] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
  const answer = busy.ask.askAfter({ who: other, delay: 1_000 });
  await system.settle();
  let sent = 0;
  const flood = async (): Promise<void> => {
    for (; sent < 6; sent++) {
      await busy.room();
      busy.tell.take(sent);
    }
  };
  const flooded = flood();
  await system.advance(900);
  expect(sent).toBe(4);
  await system.advance(200);
  await Promise.all([answer, flooded]);
  expect(await busy.ask.taken()).toEqual([0, 1, 2, 3, 4, 5]);
});

it('a cancelled wait for room does not take a slot from other waiters', async () => {
  await using system = testSystem();
  const [busy, other] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
  const answer = busy.ask.askAfter({ who: other, delay: 1_000 });
  await system.settle();
  for (let n = 0; n < 4; n++) busy.tell.take(n);
  for (let n = 0; n < 20; n++) {
    const late = expect(other.ask.awaitRoom(busy, { timeout: 10 })).rejects.toMatchObject({
      code: 'TROUPE_ASK_TIMEOUT',
    });
    await system.advance(10);
    await late;
  }
  expect((busy as unknown as ActorRef).cell?.cold?.room?.size).toBe(0);
  await system.advance(1_000);
  await answer;
});

it('a coalesced message becomes a dead letter that names its sender', async () => {
  await using system = testSystem();
  const [busy, sender] = [await system.spawn(PeerActor), await system.spawn(PeerActor)];
  const answer = busy.ask.askAfter({ who: sender, delay: 10 });
  await system.settle();
  sender.tell.replace({ to: busy, count: 5 });
  await system.advance(10);
  await answer;
  expect(system.deadLetters.list()).toMatchObject([{ kind: 'newest', payload: 3, reason: 'coalesced', sender }]);
});
