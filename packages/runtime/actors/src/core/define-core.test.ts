import { type NodeId, nodeId } from '@troupe/protocol';
import { describe, expect, it, vi } from 'vitest';
import { InFlight } from '../ask/in-flight.ts';
import type { Cell } from '../cell/cell.ts';
import { Refusal } from '../errors.ts';
import type { ActorRef } from '../send/ref.ts';
import { runnerOf } from '../snapshot/core-record.ts';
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

describe('a core running as actors', () => {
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

  it('fails if it applies a command but has no state machine', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, MachinelessNode, { group: 'g', members: { a: {} }, options: {} });
    await expect(member(group, a).ask.request(chat)).rejects.toThrow('has no state machine');
  });

  it('retains nothing of an answered request', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {} });
    for (let i = 0; i < 3; i++) await member(group, a).ask.request(chat);
    await system.advance(0);
    for (const { stashed, enqueued, ended, signals } of system.counters().values())
      expect({ stashed, open: enqueued - ended, signals }).toEqual({ stashed: 0, open: 0, signals: 0 });
  });

  it('acknowledges a persist in a later step, never in the step that requested it', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {}, subscriber });
    for (let i = 0; i < 3; i++) member(group, a).tell.request(chat);
    await system.advance(100);
    const kept = (await told()).filter((line) => line.includes('kept'));
    expect(kept).toEqual([1, 2, 3].map((token) => `a {"kind":"kept","token":${token}}`));
  });

  it('applies commands after starting the writes of the same turn', async () => {
    await using system = testSystem();
    const { subscriber, told } = await listen(system);
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {}, subscriber });
    for (let i = 0; i < 2; i++) member(group, a).tell.request(chat);
    await system.advance(100);
    const order = (await told()).map((line) => /kept|applied/.exec(line)?.[0]).filter((word) => word !== undefined);
    expect(order).toEqual(['kept', 'kept', 'applied', 'applied']);
  });

  it('lets other actors run during a slow command, even after many fast messages', async () => {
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

  it('measures ticks in milliseconds of the host clock', async () => {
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

  it('keeps handling messages while asks are pending, and answers each ask', async () => {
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

  it('stashes messages until its group is complete, and then handles them', async () => {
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

  it('loses no messages from members that became ready earlier', async () => {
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

  it('with startsAlone, starts without the others and finds each that joins or replaces a stopped one', async () => {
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

  it('does not start if its storage fails to load, and rejects asks with the reason', async () => {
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

  it('waits for a storage that is in use, rejects asks with that reason, and eventually gives up', async () => {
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
    const givenUp = { ...inUse, message: expect.stringContaining('Gave up after 60 s') };
    await expect(member(kept, a).ask.request('ring')).rejects.toMatchObject(givenUp);
    expect(errors()).toBe(3);
    used.times = 0;
    await system.advance(100_000);
    expect(await member(kept, a).ask.status()).toMatchObject({ ready: false });
  });

  it('waits indefinitely for disk space, and then for the storage to be released', async () => {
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

  it('fails if isInUse throws on a retry', async () => {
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

  it('notifies actors that subscribed while it waited for its storage, and rejects a subscriber that is not a ref', async () => {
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

  it('stops retrying its storage when it is stopped', async () => {
    await using system = testSystem();
    used.times = 5;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await member(group, a)[Symbol.asyncDispose]();
    await system.advance(10_000);
    expect(used.times).toBe(4);
  });

  it('is not spawned by spawnGroup if the core rejects the options', async () => {
    await using system = testSystem();
    await expect(
      spawnGroup(system, BellNode, { group: 'g', members: three, options: { pause: 0 } }),
    ).rejects.toMatchObject({
      code: 'TROUPE_CORE_OPTIONS',
      message: 'Expected pause from 1 up, got 0. Correct this option.',
    });
    expect(system.counters().get('main')?.spawned).toBe(0);
  });

  it('does not start if spawned directly with invalid options, and rejects asks with the reason', async () => {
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

  it('stops participating when its storage fails permanently, and rejects pending and later asks with the reason', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, TakenNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('wait');
    await system.settle();
    taken.take();
    // A pending request may have taken effect. A later one has not.
    await expect(waiting).rejects.toMatchObject({ code: 'TROUPE_TAKEN_FOR_TEST' });
    await expect(member(group, a).ask.request('ring')).rejects.toMatchObject({
      code: 'TROUPE_REFUSED',
      data: { code: 'TROUPE_TAKEN_FOR_TEST' },
    });
    await system.advance(100);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: false, openRequests: 0 });
    expect(system.logs.filter(({ level }) => level === 'error')).toHaveLength(1);
  });

  it('closes its storage once, even if it is killed', async () => {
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

  it('rejects pending asks and stops looking for peers when it is killed', async () => {
    await using system = testSystem();
    const start = { group: 'g', options: { self: a, nodes: [a, b] } };
    const lonely = await system.spawn(LonelyNode, start, { name: 'g/a', shutdown: 'kill' });
    await system.settle();
    const looks = vi.spyOn(PeerTable.prototype as unknown as { lookUp(): void }, 'lookUp');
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

  it('restarts with its durable records, peers and subscribers, and fails the asks of the previous incarnation', async () => {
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

  it('notifies the core when a write fails', async () => {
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

  it('counts the inputs that the core ignores, and survives malformed peer messages', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const ref = member(group, a);
    for (const envelope of [null, 7, {}, { from: 7 }, { from: a, message: 'x' }]) ref.tell.message(envelope as never);
    await system.settle();
    const { ignored } = await ref.ask.status();
    expect(ignored).toEqual(new Map([['no ring', 3]]));
  });

  it('drops messages to an unknown member and keeps running', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.request('stranger');
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect((await member(group, a).ask.status()).state).toMatchObject({ waiting: [] });
  });

  it('fails the ask if the reply cannot be sent, and keeps running', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('wait');
    await expect(member(group, a).ask.request('function')).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect(await waiting).toBeDefined();
  });

  it('fails the ask if its status cannot be sent, and keeps running', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    const waiting = member(group, a).ask.request('spoil');
    await system.settle();
    await expect(member(group, a).ask.status()).rejects.toMatchObject({ code: 'TROUPE_VALUE_REFUSED' });
    member(group, a).tell.request('ring');
    await system.advance(100);
    expect(await waiting).toMatchObject({ rung: expect.any(Number) });
  });

  it('stashes tells while it waits for its storage', async () => {
    await using system = testSystem();
    used.times = 3;
    const group = await spawnGroup(system, UsedNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    member(group, a).tell.message({ from: b, message: 'ring' });
    member(group, a).tell.request('stranger');
    await system.advance(10_000);
    expect(await member(group, a).ask.status()).toMatchObject({ ready: true, received: 1, sent: 1 });
  });

  it('turns stashed requests into dead letters when it gives up on its storage', async () => {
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

  it('fails if its core throws a Refusal, and handles the next request in a new incarnation', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, BellNode, { group: 'g', members: { a: {} }, options: { pause: 1 } });
    await system.settle();
    await expect(member(group, a).ask.request('refuse')).rejects.toMatchObject({ code: 'TROUPE_DEFINITION_INVALID' });
    const next = member(group, a).ask.request('ring');
    await system.advance(1_000);
    expect(await next).toMatchObject({ rung: expect.any(Number) });
  });

  it('fails if its state machine throws a Refusal', async () => {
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

  it('does not notify the initial subscriber after it unsubscribes, even after a restart', async () => {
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

  it('rejects a subscriber without an indication handler, however it is added, and keeps running', async () => {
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

  /** Spawns a member whose mailbox holds more asks than the core may leave pending. */
  async function roomyBell(system: ReturnType<typeof testSystem>) {
    const group = await spawnGroup(system, BellNode, {
      group: 'g',
      members: { a: { mailbox: { capacity: 2 * OPEN_REQUESTS_MAX } } },
      options: { pause: 1 },
    });
    return member(group, a);
  }

  it('rejects asks beyond the limit of pending asks', async () => {
    await using system = testSystem();
    const ref = await roomyBell(system);
    const open = Array.from({ length: OPEN_REQUESTS_MAX }, () =>
      ref.ask.request('wait', { timeout: 1_000 }).catch(() => 'timed out'),
    );
    await system.settle();
    await expect(ref.ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
    // The scan for abandoned asks is slow, so it must not run for every rejected ask.
    using walks = vi.spyOn(InFlight.prototype, 'values');
    await system.advance(10);
    await expect(ref.ask.request('wait')).rejects.toMatchObject({ code: 'TROUPE_REFUSED' });
    expect(walks.mock.calls.length).toBe(0);
    // A tell does not count against the limit.
    ref.tell.request('wait');
    await system.advance(1_000);
    expect(new Set(await Promise.all(open))).toEqual(new Set(['timed out']));
    // Asks that have timed out free their capacity.
    ref.tell.request('ring');
    const again = ref.ask.request('wait');
    await system.advance(10);
    expect(await again).toMatchObject({ rung: expect.any(Number) });
  });

  it('applies that limit to asks that were queued behind a full link', async () => {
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

  it('releases its records and argument when it stops, even if refs to it remain', async () => {
    await using system = testSystem();
    const group = await spawnGroup(system, ChatterNode, { group: 'g', members: { a: {} }, options: {} });
    const cell = (member(group, a) as unknown as ActorRef).cell as Cell;
    await member(group, a).ask.request(chat);
    expect(runnerOf(cell.type)?.record(cell)?.durable).toBeDefined();
    await member(group, a)[Symbol.asyncDispose]();
    expect(runnerOf(cell.type)?.record(cell)).toBeUndefined();
    expect(cell.argument).toBeUndefined();
  });

  it('fails if a member is not spawned under the name group/id', async () => {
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

describe('a group that cannot be spawned completely', () => {
  it('is stopped, and its names are released', async () => {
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

  it('names the invalid option', async () => {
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

describe('defineCore', () => {
  it('rejects a misspelled setting and a tick length that is not positive', () => {
    const core = { name: 'x', init: () => ({}), step: () => {} };
    expect(() => defineCore({ url: 'test:' }, 'x', core as never, { tickMiliseconds: 5 } as never)).toThrow(
      "among tickMilliseconds, storage, machine, startsAlone, memberEnded, unheard, onStart, onStop, companion, withKeys, got 'tickMiliseconds'",
    );
    for (const tickMilliseconds of [0, Number.NaN, Number.POSITIVE_INFINITY, '5' as never]) {
      expect(() => defineCore({ url: 'test:' }, 'x', core as never, { tickMilliseconds })).toThrow(
        'Expected tickMilliseconds to be a number above 0',
      );
    }
  });

  it('rejects a value that is not a core, such as an uncalled factory', () => {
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
