import { type NodeId, nodeId } from '@troupe/protocol';
import { describe, expect, it, vi } from 'vitest';
import { InFlight } from '../ask/in-flight.ts';
import type { Cell } from '../cell.ts';
import { Refusal } from '../errors.ts';
import type { ActorRef } from '../ref.ts';
import { type TestSystem, testSystem } from '../testkit/index.ts';
import {
  BellNode,
  bell,
  ChatterNode,
  ForeignNode,
  Listener,
  LonelyNode,
  LongNode,
  long,
  MachinelessNode,
  refusing,
  TakenNode,
  taken,
  UnluckyNode,
  UsedNode,
  used,
} from './core.fixture.ts';
import { OPEN_REQUESTS_MAX } from './core-process.ts';
import { defineCore } from './define-core.ts';
import { type LinkEvents, PeerLinks } from './peer-links.ts';
import { PeerTable } from './peer-table.ts';
import { spawnGroup } from './spawn-group.ts';

const [a, b, c] = [nodeId('a'), nodeId('b'), nodeId('c')];
const three = { a: {}, b: {}, c: {} };
const chat = { kind: 'chat', word: 'hi' } as const;

async function listen(system: TestSystem) {
  const listener = await system.spawn(Listener);
  return { subscriber: listener as never, told: () => listener.ask.all() };
}

const member = <R>(group: ReadonlyMap<NodeId, R>, id: NodeId): R => {
  const ref = group.get(id);
  if (ref === undefined) throw new Error(`no member ${id}`);
  return ref;
};

describe('a core as actors', () => {
  it('finds its peers, and sends, persists, applies, replies and indicates', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: three, options: {}, subscriber });
    expect(await member(group, a).ask.request(chat)).toEqual({ kind: 'chatted', count: 1 });
    await system.advance(100);
    const heard = '{"kind":"heard","from":"a","word":"c:hi"}';
    const all = await told();
    for (const id of [a, b, c]) {
      expect(all).toContain(`${id} {"kind":"started","restarted":false,"remembered":0}`);
      expect(all.filter((line) => line === `${id} ${heard}`)).toHaveLength(1);
    }
    expect(all).toContain('a {"kind":"kept","token":1}');
    expect(all).toContain('a {"kind":"applied","result":1}');
    expect(all).toContain('a {"kind":"rang","timer":"t1"}');
  });

  it('fails where it applies a command, and was given no machine', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, MachinelessNode, { group: 'g', members: { a: {} }, options: {} });
    await expect(member(group, a).ask.request(chat)).rejects.toThrow('Expected a machine for a core that applies');
  });

  it('keeps nothing of a request once it is answered', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {} });
    for (let i = 0; i < 3; i++) await member(group, a).ask.request(chat);
    await system.advance(0);
    for (const { stashed, enqueued, ended, signals } of system.counters().values())
      expect({ stashed, open: enqueued - ended, signals }).toEqual({ stashed: 0, open: 0, signals: 0 });
  });

  it('acknowledges a persist on a later step, never within the one that asked', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {}, subscriber });
    for (let i = 0; i < 3; i++) member(group, a).tell.request(chat);
    await system.advance(100);
    const kept = (await told()).filter((line) => line.includes('kept'));
    expect(kept).toEqual([1, 2, 3].map((token) => `a {"kind":"kept","token":${token}}`));
  });

  it('has its machine work behind what the same turn persists', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {}, subscriber });
    for (let i = 0; i < 2; i++) member(group, a).tell.request(chat);
    await system.advance(100);
    const order = (await told()).map((line) => /kept|applied/.exec(line)?.[0]).filter((word) => word !== undefined);
    expect(order).toEqual(['kept', 'kept', 'applied', 'applied']);
  });

  it('lets others have their turn while its machine is at a command that takes long, also after many quick messages', async () => {
    await using system = testSystem();
    const { told } = await listen(system);
    const group = await spawnGroup(system, LongNode, { group: 'g', members: { a: {} }, options: {} });
    const { clock } = system.kernel.host;
    const now = clock.now();
    let [steps, stepsUntilHeard] = [0, 0];
    vi.spyOn(clock, 'now').mockImplementation(() => now + steps);
    for (let i = 0; i < 1_000; i++) void told();
    await system.settle();
    long.step = () => {
      if (steps++ === 10) void told().then(() => (stepsUntilHeard = steps - 11));
    };
    await member(group, a).ask.request(chat);
    await system.settle();
    expect(steps).toBe(100);
    expect(stepsUntilHeard).toBeLessThan(5);
  });

  it('measures ticks in milliseconds of its host’s clock', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 20 } });
    await system.settle();
    const began = system.now;
    const rung = member(group, a).ask.request('ring');
    await system.advance(99);
    expect((await member(group, a).ask.status()).openRequests).toBe(1);
    await system.advance(1);
    expect(await rung).toEqual({ rung: (began + 100) / 5 });
  });

  it('goes on serving while asks wait for their reply, and answers each', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = Array.from({ length: 5 }, () => member(group, a).ask.request('wait'));
    await system.settle();
    expect(await member(group, a).ask.status()).toMatchObject({ ready: true, openRequests: 5 });
    member(group, a).tell.request('ring');
    await system.advance(10);
    expect(new Set((await Promise.all(waiting)).map((reply) => JSON.stringify(reply))).size).toBe(1);
    expect(await member(group, a).ask.status()).toMatchObject({ openRequests: 0 });
  });

  it('keeps what comes before its group is complete, and serves it then', async () => {
    await using system = testSystem();
    const start = (self: NodeId) => ({ group: 'g', options: { self, nodes: [a, b] } });
    const first = await system.spawn(ChatterNode, start(a), { name: 'g/a' });
    const early = first.ask.request(chat);
    await system.advance(50);
    expect(await first.ask.status()).toMatchObject({ ready: false });
    const second = await system.spawn(ChatterNode, start(b), { name: 'g/b' });
    await system.advance(20);
    expect(await early).toEqual({ kind: 'chatted', count: 1 });
    expect((await second.ask.status()).state).toMatchObject({ heard: 1 });
  });

  it('loses nothing of what members say that were complete before it', async () => {
    await using system = testSystem();
    const start = (self: NodeId) => ({ group: 'g', options: { self, nodes: [a, b] } });
    const late = await system.spawn(
      BellNode,
      { ...start(a), options: { ...start(a).options, pause: 1 } },
      { name: 'g/a' },
    );
    for (let batch = 0; batch < 12; batch++) {
      for (let i = 0; i < 1_000; i++) late.tell.message({ from: b, message: 'ring' });
      await system.settle();
    }
    expect(await late.ask.status()).toMatchObject({ ready: false, received: 0 });
    await system.spawn(BellNode, { ...start(b), options: { ...start(b).options, pause: 1 } }, { name: 'g/b' });
    await system.advance(2_000);
    expect(await late.ask.status()).toMatchObject({ ready: true, received: 12_000 });
  });

  it('starts without the others where its settings say so, and finds each that comes, also in the place of one that stopped', async () => {
    await using system = testSystem();
    const start = (self: NodeId) => ({ group: 'g', options: { self, nodes: [a, b] } });
    const first = await system.spawn(LonelyNode, start(a), { name: 'g/a' });
    expect(await first.ask.request(chat)).toMatchObject({ kind: 'chatted' });
    for (let life = 0; life < 2; life++) {
      const second = await system.spawn(LonelyNode, start(b), { name: 'g/b' });
      first.tell.request(chat);
      await system.advance(50);
      first.tell.request(chat);
      await system.settle();
      expect((await second.ask.status()).received, `life ${life}`).toBeGreaterThan(0);
      await second[Symbol.asyncDispose]();
    }
  });

  it('is not started where its storage can not be loaded, and says why to whoever asks', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, ForeignNode, { group: 'g', members: { a: {} }, options: {} });
    await expect(member(group, a).ask.request(chat)).rejects.toMatchObject({
      code: 'TROUPE_REFUSED',
      message: 'Expected a store of one’s own, got another.',
      data: { code: 'TROUPE_FOREIGN_FOR_TEST', of: 'b' },
    });
    expect(await member(group, a).ask.status()).toMatchObject({ ready: false });
    expect(system.logs.filter(({ level }) => level === 'error')).toHaveLength(1);
  });

  it('waits for a storage that somebody else still has, and says so to whoever asks; in the end it gives up', async () => {
    await using system = testSystem();
    const inUse = { code: 'TROUPE_REFUSED', data: { code: 'TROUPE_USED_FOR_TEST', by: 'b' } };
    const errors = () => system.logs.filter(({ level }) => level === 'error').length;
    used.times = 5;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const bell = member(group, a);
    await expect(bell.ask.request('ring')).rejects.toMatchObject(inUse);
    await system.advance(10_000);
    expect(await bell.ask.status()).toMatchObject({ ready: true });
    expect(errors()).toBe(1);

    used.times = Number.POSITIVE_INFINITY;
    const kept = await spawnGroup(system, UsedNode, { group: 'h', members: { a: {} }, options: { pause: 1 } });
    await system.advance(100_000);
    const givenUp = { ...inUse, message: expect.stringContaining('It was tried for 60 s') };
    await expect(member(kept, a).ask.request('ring')).rejects.toMatchObject(givenUp);
    expect(errors()).toBe(3);
    used.times = 0;
    await system.advance(100_000);
    expect(await member(kept, a).ask.status()).toMatchObject({ ready: false });
  });

  it('waits for room on its disk, however long that takes, and then for whoever has its storage', async () => {
    await using system = testSystem();
    Object.assign(used, { times: 3, isFull: true });
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await system.advance(200_000);
    await expect(member(group, a).ask.request('ring')).rejects.toMatchObject({
      data: { code: 'TROUPE_FULL_FOR_TEST' },
    });
    used.isFull = false;
    await system.advance(30_000);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: true });
  });

  it('fails where its storage throws when asked about the error of a later try', async () => {
    await using system = testSystem();
    let tries = 0;
    const isInUse = (): boolean => {
      if (++tries === 2) throw new Error('it can not tell');
      return true;
    };
    const storage = () => ({
      lifetime: 'thread' as const,
      load: () => Promise.reject(new Error('busy')),
      isInUse,
      append: async () => {},
    });
    const Unsure = defineCore(import.meta, 'Unsure', bell, { storage });
    await spawnGroup(system, Unsure, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await system.advance(150);
    expect(system.counters().get('main')?.failed).toBe(1);
  });

  it('tells whoever subscribed while it waited for its storage; one that is no actor is refused, and told nothing', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    used.times = 3;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.subscribe(subscriber);
    await system.advance(10_000);
    expect(await told()).toHaveLength(1);
    member(group, a).tell.subscribe(5 as never);
    await system.advance(10_000);
    expect(await told()).toHaveLength(2);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: true });
  });

  it('leaves a storage alone that it still waited for when it ended', async () => {
    await using system = testSystem();
    used.times = 5;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await member(group, a)[Symbol.asyncDispose]();
    await system.advance(10_000);
    expect(used.times).toBe(4);
  });

  it('is not spawned with its group where the core refuses the options', async () => {
    await using system = testSystem();
    await expect(
      spawnGroup(system, BellNode, { group: 'g', members: three, options: { pause: 0 } }),
    ).rejects.toMatchObject({
      code: 'TROUPE_CORE_OPTIONS',
      message: 'Expected pause from 1 up, got 0. Correct this option.',
    });
    expect(system.counters().get('main')?.spawned).toBe(0);
  });

  it('that was spawned by itself with such options is not started, and says why to whoever asks', async () => {
    await using system = testSystem();
    const { told } = await listen(system);
    const alone = await system.spawn(
      BellNode,
      { group: 'g', options: { self: a, nodes: [a], pause: 0 } },
      { name: 'g/a' },
    );
    await expect(alone.ask.request('wait')).rejects.toMatchObject({
      code: 'TROUPE_REFUSED',
      message: 'Expected pause from 1 up, got 0. Correct this option.',
      data: { code: 'TROUPE_CORE_OPTIONS' },
    });
    await system.advance(10_000);
    expect(system.logs.filter(({ level }) => level === 'error')).toHaveLength(1);
    expect(await told()).toEqual([]);
  });

  it('takes no more part once its storage is lost for good, and says why to whoever asks, or has asked', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, TakenNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('wait');
    await system.settle();
    taken.take();
    // What it had taken may have been done; what comes later is not.
    await expect(waiting).rejects.toMatchObject({ code: 'TROUPE_TAKEN_FOR_TEST' });
    await expect(member(group, a).ask.request('ring')).rejects.toMatchObject({
      code: 'TROUPE_REFUSED',
      data: { code: 'TROUPE_TAKEN_FOR_TEST' },
    });
    await system.advance(100);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: false, openRequests: 0 });
    expect(system.logs.filter(({ level }) => level === 'error')).toHaveLength(1);
  });

  it('has its storage closed once, also where it is killed', async () => {
    await using system = testSystem();
    for (const shutdown of [5_000, 'kill'] as const) {
      taken.closed = 0;
      const group = await spawnGroup(system, TakenNode, {
        group: 'g',
        members: { a: { shutdown } },
        options: { pause: 1 },
      });
      await system.settle();
      await member(group, a)[Symbol.asyncDispose]();
      expect(taken.closed).toBe(1);
    }
  });

  it('owes nothing where it is killed, and looks for nobody any more', async () => {
    await using system = testSystem();
    const start = { group: 'g', options: { self: a, nodes: [a, b] } };
    const lonely = await system.spawn(LonelyNode, start, { name: 'g/a', shutdown: 'kill' });
    await system.settle();
    const looks = vi.spyOn(PeerTable.prototype as unknown as { look(): void }, 'look');
    await lonely[Symbol.asyncDispose]();
    await system.advance(10_000);
    expect(looks).not.toHaveBeenCalled();
    looks.mockRestore();

    const members = { a: { shutdown: 'kill' as const } };
    const group = await spawnGroup(system, BellNode, { group: 'h', members, options: { pause: 1 } });
    const waiting = expect(member(group, a).ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_ASK_LOST' });
    await system.settle();
    await member(group, a)[Symbol.asyncDispose]();
    await waiting;
  });

  it('starts again with its durable records, its peers and its subscribers, and owes nothing of its former life', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {}, b: {} }, options: { pause: 1 } });
    const bell = member(group, a);
    await system.settle();
    bell.tell.subscribe(subscriber);
    await system.settle();
    const lost = expect(bell.ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_ASK_LOST' });
    const failed = expect(bell.ask.request('fail')).rejects.toMatchObject({ code: 'TROUPE_INVARIANT' });
    await system.advance(1_000);
    await Promise.all([lost, failed]);
    expect(await told()).toEqual(['a {"restarted":true,"incarnation":1}']);
    bell.tell.request('ring');
    await system.advance(10);
    expect(await bell.ask.status()).toMatchObject({ ready: true, state: { incarnation: 1 } });
  });

  it('tells the core where the disk refuses', async () => {
    await using system = testSystem();
    refusing.appended = 0;
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, UnluckyNode, { group: 'g', members: { a: {} }, options: {}, subscriber });
    for (let i = 0; i < 4; i++) {
      await member(group, a).ask.request(chat);
      await system.settle();
    }
    await system.advance(100);
    const outcomes = (await told()).filter((line) => /kept|lost/.test(line)).map((line) => line.slice(2));
    expect(outcomes).toEqual(['lost', 'kept', 'lost', 'kept'].map((kind, i) => JSON.stringify({ kind, token: i + 1 })));
  });

  it('counts what the core ignores, and survives what no peer should send', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const ref = member(group, a);
    for (const envelope of [null, 7, {}, { from: 7 }, { from: a, message: 'x' }]) ref.tell.message(envelope as never);
    await system.settle();
    const { ignored } = await ref.ask.status();
    expect(ignored).toEqual(new Map([['no ring', 3]]));
  });

  it('loses what is sent to an id that nobody has, and goes on', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.request('stranger');
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect((await member(group, a).ask.status()).state).toMatchObject({ waiting: [] });
  });

  it('tells the asker where the core replies with what is no data, and goes on', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('wait');
    await expect(member(group, a).ask.request('function')).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect(await waiting).toBeDefined();
  });

  it('tells the asker where its status can not be sent, and goes on', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('spoil');
    await system.settle();
    await expect(member(group, a).ask.status()).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect(await waiting).toMatchObject({ rung: expect.any(Number) });
  });

  it('keeps what it is told while it waits for its storage', async () => {
    await using system = testSystem();
    used.times = 3;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.message({ from: b, message: 'ring' });
    member(group, a).tell.request('stranger');
    await system.advance(10_000);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: true, received: 1, sent: 1 });
  });

  it('keeps nothing once it has given its storage up: requests that it was told are dead letters', async () => {
    await using system = testSystem();
    const dead: unknown[] = [];
    system.deadLetters.subscribe(({ payload, reason }) => void dead.push([payload, reason]));
    used.times = Number.POSITIVE_INFINITY;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.message({ from: b, message: 'ring' });
    member(group, a).tell.request('ring');
    await system.advance(100_000);
    member(group, a).tell.request('wait');
    await system.advance(1_000);
    expect(dead).toEqual([
      ['ring', 'stopped'],
      ['wait', 'stopped'],
    ]);
    for (const { stashed } of system.counters().values()) expect(stashed).toBe(0);
  });

  it('fails where its core throws a refusal, and serves the next in a new incarnation', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await system.settle();
    await expect(member(group, a).ask.request('refuse')).rejects.toMatchObject({ code: 'TROUPE_DEFINITION_INVALID' });
    const next = member(group, a).ask.request('ring');
    await system.advance(1_000);
    expect(await next).toMatchObject({ rung: expect.any(Number) });
  });

  it('fails where its machine throws a refusal', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, LongNode, { group: 'g', members: { a: {} }, options: {} });
    long.step = () => {
      throw new Refusal('No.');
    };
    member(group, a).tell.request(chat);
    await system.advance(1_000);
    long.step = () => {};
    expect(system.logs.filter(({ level }) => level === 'error').map(({ fields }) => fields['err'])).toMatchObject([
      { code: 'TROUPE_DEFINITION_INVALID', message: expect.stringContaining('No.') },
    ]);
  });

  it('tells the subscriber of its group nothing more once that has unsubscribed, also after a restart', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, BellNode, {
      group: 'g',
      members: { a: {} },
      options: { pause: 1 },
      subscriber,
    });
    await system.settle();
    member(group, a).tell.unsubscribe(subscriber);
    member(group, a).tell.request('fail');
    await system.advance(1_000);
    expect(await member(group, a).ask.status()).toMatchObject({ state: { incarnation: 1 } });
    expect(await told()).toEqual(['a {"restarted":false,"incarnation":0}']);
  });

  it('refuses a subscriber that takes no indications, however it comes, and goes on', async () => {
    await using system = testSystem();
    const of = { members: { a: {} }, options: {} };
    const deaf = member(await spawnGroup(system, ChatterNode, { ...of, group: 'deaf' }), a) as never;
    await expect(spawnGroup(system, ChatterNode, { ...of, group: 'g', subscriber: deaf })).rejects.toMatchObject({
      code: 'TROUPE_UNKNOWN_HANDLER',
    });
    const start = { group: 'g', options: { self: a, nodes: [a] }, subscriber: deaf };
    const ref = await system.spawn(ChatterNode, start, { name: 'g/a' });
    await expect(ref.ask.subscribe(deaf)).rejects.toMatchObject({
      code: 'TROUPE_REFUSED',
      data: { code: 'TROUPE_UNKNOWN_HANDLER' },
    });
    ref.tell.subscribe(deaf);
    expect(await ref.ask.request(chat)).toEqual({ kind: 'chatted', count: 1 });
    expect(system.logs.filter(({ level }) => level === 'error')).toHaveLength(3);
  });

  /** Its mailbox takes more asks than its core may leave open. */
  async function roomyBell(system: ReturnType<typeof testSystem>) {
    const group = await spawnGroup(system, BellNode, {
      group: 'g',
      members: { a: { mailbox: { capacity: 2 * OPEN_REQUESTS_MAX } } },
      options: { pause: 1 },
    });
    return member(group, a);
  }

  it('refuses more open asks than its bound', async () => {
    await using system = testSystem();
    const ref = await roomyBell(system);
    const open = Array.from({ length: OPEN_REQUESTS_MAX }, () =>
      ref.ask.request('wait', { timeout: 1_000 }).catch(() => 'timed out'),
    );
    await system.settle();
    await expect(ref.ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
    // A walk over all takes longer than a tick: it is not made for each that is refused.
    using walks = vi.spyOn(InFlight.prototype, 'values');
    await system.advance(10);
    await expect(ref.ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
    expect(walks.mock.calls.length).toBe(0);
    // One that wants no answer needs no place.
    ref.tell.request('wait');
    await system.advance(1_000);
    expect(new Set(await Promise.all(open))).toEqual(new Set(['timed out']));
    // Those that nobody waits for any more make room.
    ref.tell.request('ring');
    const again = ref.ask.request('wait');
    await system.advance(10);
    expect(await again).toMatchObject({ rung: expect.any(Number) });
  });

  it('keeps that bound for asks that have waited for room on the way to others', async () => {
    await using system = testSystem();
    const ref = await roomyBell(system);
    for (let i = 1; i < OPEN_REQUESTS_MAX; i++) ref.ask.request('wait').catch(() => {});
    await system.settle();
    const isFull = vi.spyOn(PeerLinks.prototype, 'isFull', 'get').mockReturnValue(true);
    const waited = Promise.allSettled([ref.ask.request('wait'), ref.ask.request('wait')]);
    ref.tell.request('ring');
    await system.settle();
    const { events } = isFull.mock.contexts[0] as { events: LinkEvents };
    isFull.mockRestore();
    events.hasRoomAgain();
    await system.advance(10);
    expect(await waited).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'TROUPE_REFUSED' } }]);
  });

  it('leaves no timer behind when it stops', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1_000 } });
    const waiting = expect(member(group, a).ask.request('ring')).rejects.toMatchObject({ code: 'TROUPE_ASK_LOST' });
    await system.settle();
    await member(group, a)[Symbol.asyncDispose]();
    await waiting;
    await system.advance(10_000);
    expect(system.logs.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it('keeps neither its records nor its argument once it has stopped, though others keep a ref to it', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {} });
    const cell = (member(group, a) as unknown as ActorRef).cell as Cell;
    await member(group, a).ask.request(chat);
    expect(cell.type.core?.record(cell)?.durable).toBeDefined();
    await member(group, a)[Symbol.asyncDispose]();
    expect(cell.type.core?.record(cell)).toBeUndefined();
    expect(cell.argument).toBeUndefined();
  });

  it('refuses to run a member under another name than its group’s', async () => {
    await using system = testSystem();
    await system.spawn(
      BellNode,
      { group: 'g', options: { self: a, nodes: [a], pause: 1 } },
      { name: 'other', restart: 'temporary' },
    );
    await system.settle();
    expect(system.logs).toContainEqual(
      expect.objectContaining({
        level: 'error',
        fields: expect.objectContaining({ err: expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' }) }),
      }),
    );
  });
});

describe('a group that can not be complete', () => {
  it('is not started: its names are free again', async () => {
    await using system = testSystem();
    const members = { a: {}, b: { node: 'elsewhere' }, c: {} };
    const spawning = spawnGroup(system, ChatterNode, { group: 'g', members, options: {} });
    await expect(spawning).rejects.toMatchObject({ code: 'TROUPE_NODE_UNKNOWN' });
    for (const id of ['a', 'c']) expect(await system.whereis(`g/${id}`)).toBeUndefined();
    await spawnGroup(system, ChatterNode, { group: 'g', members: three, options: {} });
    const again = spawnGroup(system, ChatterNode, { group: 'g', members: { ...three, d: {} }, options: {} });
    await expect(again).rejects.toMatchObject({ code: 'TROUPE_NAME_TAKEN' });
    expect(await system.whereis('g/d')).toBeUndefined();
    expect(await system.whereis('g/a')).toBeDefined();
  });

  it('because its options are wrong says which', async () => {
    await using system = testSystem();
    const spawn = (options: object) => spawnGroup(system, ChatterNode, options as never);
    const good = { group: 'g', members: three, options: {} };
    await expect(spawn({ ...good, members: undefined })).rejects.toThrow(
      'Expected the members of a group to be an object of options, got undefined.',
    );
    await expect(spawn({ ...good, group: 5 })).rejects.toThrow('Expected group to be a non-empty string, got 5.');
    await expect(spawn({ ...good, membres: three })).rejects.toThrow(
      "among group, members, options, subscriber, got 'membres'",
    );
  });
});

describe('defining a core', () => {
  it('refuses a tick that takes no time', () => {
    const core = { name: 'x', init: () => ({}), step: () => {} };
    expect(() => defineCore({ url: 'test:' }, 'x', core as never, { tickMiliseconds: 5 } as never)).toThrow(
      "among tickMilliseconds, storage, machine, startsAlone, memberEnded, unheard, got 'tickMiliseconds'",
    );
    for (const tickMilliseconds of [0, Number.NaN, Number.POSITIVE_INFINITY, '5' as never]) {
      expect(() => defineCore({ url: 'test:' }, 'x', core as never, { tickMilliseconds })).toThrow(
        'Expected tickMilliseconds to be a number above 0',
      );
    }
  });

  it('refuses what is no core, as a tower that was not called', () => {
    for (const [core, got] of [
      [() => ({}), 'a function'],
      [undefined, 'undefined'],
      [{ init: () => ({}) }, 'an object'],
    ]) {
      expect(() => defineCore({ url: 'test:' }, 'x', core as never)).toThrow(
        `Expected a core, with init and step, got ${got}.`,
      );
    }
  });
});
