/** Tests each part of a system that a restore brings back, and that rejected snapshots leave nothing behind. */

import { createSystem, type RefOf, type System, type SystemSnapshot } from 'troupe';
import { RandomChooser, runActors } from 'troupe/sim';
import { decodeSnapshot, encodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { withLeftovers } from '../leftovers.ts';
import { until } from '../until.ts';
import { Keeper, Newest, news, Resumer } from './fixtures/keeper.ts';
import { endingFrom } from './fixtures/simulated-end.ts';

type KeeperRef = RefOf<typeof Keeper>;

/** Encodes and decodes a snapshot. */
const stored = (snapshot: SystemSnapshot): SystemSnapshot =>
  decodeSnapshot(encodeSnapshot(snapshot, { allowSuspended: true }));

async function snapshotAfter(nodes: number, program: (system: System) => Promise<unknown>): Promise<SystemSnapshot> {
  await using system = withLeftovers(await createSystem({ nodes, logLevel: 'fatal' }));
  await program(system);
  return stored(await system.snapshot());
}

const named = async (system: System, name: string): Promise<KeeperRef> =>
  (await system.whereis<KeeperRef>(name)) as KeeperRef;
/** Lists the active handles of worker threads. */
const handles = (): string[] => process.getActiveResourcesInfo().filter((kind) => /Worker|MessagePort/.test(kind));

describe('a restored system', () => {
  it('keeps names, states, refs and behaviours', async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const a = await system.spawn(Keeper, new Map([[1n, new Date(0)]]), { node: 'n1', name: 'a' });
      const b = await system.spawn(Keeper, undefined, { node: 'n2', name: 'b' });
      a.tell.know(b as never);
      b.tell.put(a);
      b.tell.close();
      await Promise.all([a.ask.items(), b.ask.items()]);
    });
    await using system = await createSystem({ nodes: 2, restore: snapshot });
    const [a, b] = [await named(system, 'a'), await named(system, 'b')];
    expect(await a.ask.items()).toEqual([new Map([[1n, new Date(0)]])]);
    expect((await b.ask.items())[0]).toBe(a);
    expect(await b.ask.behaviour()).toBe('closed');
    a.tell.tellOther('refused there');
    await until(async () => (await b.ask.items()).length === 2);
    expect((await b.ask.items())[1]).toBe('refused');
    expect(system.actorAt(snapshot.actors.find(({ name }) => name === 'a') as never)).toBe(a);
    await expect(system.spawn(Keeper, undefined, { name: 'a' })).rejects.toMatchObject({ code: 'TROUPE_NAME_TAKEN' });
  });

  it('resolves a snapshot address to its actor, even one unknown to other nodes', async () => {
    await using system = await createSystem({ nodes: 'inline' });
    const keepers = await Promise.all([1, 2, 3].map(() => system.spawn(Keeper, undefined)));
    const { actors } = await system.snapshot();
    system.actorAt(actors[0] as never);
    // Every actor must be indexed, because a linear search for each of thousands would be too slow.
    expect(actors.every(({ id }) => system.kernel.refs.exported(id) !== undefined)).toBe(true);
    const known = new Set(actors.map((actor) => system.actorAt(actor)));
    expect(keepers.map((keeper) => known.has(keeper))).toEqual([true, true, true]);
  });

  it('does not reuse a snapshot’s addresses after a node restart', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    const parent = await system.spawn(Keeper, undefined, { node: 'n1' });
    const childId = async (): Promise<number | undefined> => {
      await parent.ask.ownChild();
      return (await system.snapshot()).actors.find(({ state }) => (state as { items: unknown[] }).items.length > 0)?.id;
    };
    const before = await childId();
    await system.kill('n1');
    await system.whenUp('n1');
    expect(await childId()).toBeGreaterThan(before as number);
  });

  it('preserves the identity of refs to a stopped actor', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      await using gone = await system.spawn(Keeper, undefined, { node: 'n1' });
      for (let time = 0; time < 2; time++) a.tell.put(gone);
      expect(await a.ask.areOne()).toBe(true);
    });
    await using system = await createSystem({ nodes: 1, restore: snapshot });
    expect(await (await named(system, 'a')).ask.areOne()).toBe(true);
  });

  it('handles queued messages in order and unstashes stashed ones', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      a.tell.aside('aside');
      a.tell.block(60);
      for (const item of ['one', 'two', 'three']) a.tell.put(item);
      a.tell.takeUp();
      // The node can read the marker only between two messages.
      await new Promise((resolve) => setTimeout(resolve, 5));
    });
    await using system = withLeftovers(await createSystem({ nodes: 1, restore: snapshot }));
    const a = await named(system, 'a');
    await until(async () => (await a.ask.items()).length >= 3);
    expect((await a.ask.items()).filter((item) => item !== 'aside')).toEqual(['one', 'two', 'three']);
  });

  it('keeps timers with their remaining time', async () => {
    const TIME = 1_500;
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      a.tell.after(TIME);
      await a.ask.items();
      await new Promise((resolve) => setTimeout(resolve, 150));
    });
    const left = snapshot.actors[0]?.timers.map((timer) => timer.left) as number[];
    expect(left.every((time) => time > 0 && time < TIME - 100)).toBe(true);
    await using system = await createSystem({ nodes: 1, restore: snapshot });
    const a = await named(system, 'a');
    expect(await a.ask.items()).toEqual([]);
    await until(async () => (await a.ask.items()).length >= 3);
    a.tell.stopTimers();
    expect((await a.ask.items()).toSorted().slice(0, 2)).toEqual(['a beat', 'a beat']);
  });

  it.each([
    ['drops the queued message of a timer that is then cancelled', true, ['new']],
    ['delivers the queued message of a timer that is not cancelled', false, ['new', 'in time', 'a beat']],
  ])('%s', async (_, isCancelled, heard) => {
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'main', name: 'a' });
      a.tell.after(5);
      // Both timers fire, and the snapshot starts, between two of these messages.
      for (let time = 0; time < 4; time++) a.tell.block(20);
      if (isCancelled) a.tell.stopTimers();
      a.tell.put('new');
      await new Promise((resolve) => setTimeout(resolve, 10));
    });
    await using system = await createSystem({ nodes: 1, restore: snapshot });
    const a = await named(system, 'a');
    await until(async () => (await a.ask.items()).length >= heard.length);
    a.tell.stopTimers();
    expect((await a.ask.items()).slice(0, 3)).toEqual(heard);
  });

  it('keeps supervising across nodes and node restarts', { tags: 'full' }, async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const a = await system.spawn(Keeper, 'a parent', { node: 'n1', name: 'a' });
      await Promise.all([a.ask.child('n1'), a.ask.child('n2')]);
      a.tell.put('more');
      await a.ask.items();
    });
    await using system = await createSystem({ nodes: 2, restore: snapshot, logLevel: 'fatal' });
    const [a, child] = [await named(system, 'a'), await named(system, 'child-on-n2')];
    expect(await a.ask.children()).toEqual(['n1/child-on-n1', 'n2/child-on-n2']);
    child.tell.put('what a failure forgets');
    child.tell.fail();
    await until(async () => (await child.ask.items()).length === 1);
    expect(await child.ask.items()).toEqual(['a child']);
    await system.kill('n2');
    await system.whenUp('n2');
    await until(async () => (await child.ask.items(undefined, { timeout: 500 }).catch(() => [])).length === 1);
    // Killing the supervisor's node restarts it with its original argument.
    await system.kill('n1');
    await system.whenUp('n1');
    await until(async () => (await a.ask.items(undefined, { timeout: 500 }).catch(() => [])).length === 1);
    expect(await a.ask.items()).toEqual(['a parent']);
  });

  it('still coalesces messages by key after a node restart', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      await system.spawn(Newest, undefined, { node: 'n1', name: 'newest', mailbox: { capacity: 2 } });
    });
    await using system = await createSystem({ nodes: 1, restore: snapshot, logLevel: 'fatal' });
    const newest = (await system.whereis<RefOf<typeof Newest>>('newest')) as RefOf<typeof Newest>;
    await system.kill('n1');
    await system.whenUp('n1');
    await until(async () => (await newest.ask.seen(undefined, { timeout: 500 }).catch(() => undefined)) !== undefined);
    await newest.ask.tellItself(['a', 'b', 'a', 'c']);
    expect(await newest.ask.seen()).toEqual(['b', 'c']);
  });

  it('keeps links, monitors, receptionist registrations and subscriptions', async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      const b = await system.spawn(Keeper, undefined, { node: 'n2', name: 'b' });
      const c = await system.spawn(Keeper, undefined, { node: 'n2', name: 'c', restart: 'temporary' });
      a.tell.monitor(b);
      a.tell.link(c);
      b.tell.offer();
      c.tell.subscribe();
      await Promise.all([a, b, c].map((keeper) => keeper.ask.items()));
      // Wait until the registrations have reached the nodes that store them.
      await until(async () => (await system.find('keepers')).length === 1);
      await new Promise((resolve) => setTimeout(resolve, 1000));
    });
    await using system = await createSystem({ nodes: 2, restore: snapshot, logLevel: 'fatal' });
    const [a, b, c] = (await Promise.all(['a', 'b', 'c'].map((name) => named(system, name)))) as [
      KeeperRef,
      KeeperRef,
      KeeperRef,
    ];
    expect(await system.find('keepers')).toEqual([b]);
    system.publish(news, 'news');
    await until(async () => (await c.ask.items()).includes('news'));
    await system.stop(b);
    await until(async () => (await a.ask.downs()).length === 1);
    expect(await system.find('keepers')).toEqual([]);
    // The actors are linked, so the failure of one restarts the other.
    a.tell.put('before');
    await a.ask.items();
    c.tell.fail();
    await until(async () => (await a.ask.items()).length === 0);
  });

  it('restores links and monitors before an actor can fail', async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const ending = await system.spawn(Keeper, undefined, { node: 'n1', name: 'ending', restart: 'temporary' });
      const monitor = await system.spawn(Keeper, undefined, { node: 'n2', name: 'monitor' });
      const linked = await system.spawn(Keeper, undefined, { node: 'n2', name: 'linked' });
      monitor.tell.monitor(ending);
      linked.tell.link(ending);
      linked.tell.after(50);
      await Promise.all([monitor, linked].map((keeper) => keeper.ask.items()));
    });
    const fail = { kind: 'fail', payload: undefined, sender: undefined, wants: 'nothing' } as const;
    const { definitions, channels, suspended } = snapshot;
    const actors = snapshot.actors.map((actor) => (actor.name === 'ending' ? { ...actor, mailbox: [fail] } : actor));
    const simulation = endingFrom({ ...snapshot, definitions, channels, suspended, actors });
    for (let seed = 0; seed < 50; seed++)
      expect((await runActors(simulation, new RandomChooser(seed))).violation, `seed ${seed}`).toBeUndefined();
  });

  it('shuts down cleanly if a linked actor is missing from the snapshot', async () => {
    await using first = await createSystem();
    const [a, b] = [await first.spawn(Keeper, undefined, { name: 'a' }), await first.spawn(Keeper)];
    await a.ask.link(b);
    const snapshot = await first.snapshot({ whenIdle: true });
    const { definitions, channels, suspended } = snapshot;
    const actors = snapshot.actors.filter(({ name }) => name === 'a');
    const system = await createSystem({
      restore: { ...snapshot, definitions, channels, suspended, actors },
    });
    await system.stop(await named(system, 'a'));
    expect(await system.whereis('a')).toBeUndefined();
    await system[Symbol.asyncDispose]();
  });

  it('keeps receptionist watches, notifies them again, and supports routers', async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      const b = await system.spawn(Keeper, undefined, { node: 'n2', name: 'b' });
      a.tell.watch('keepers');
      b.tell.offer();
      await until(async () => (await a.ask.offers()).includes(1));
    });
    const watches = snapshot.actors.map(({ name, watches }) => [name, watches]);
    expect(watches).toEqual([
      ['a', [{ key: 'keepers', kind: 'offered' }]],
      ['b', []],
    ]);
    await using system = await createSystem({ nodes: 2, restore: snapshot, logLevel: 'fatal' });
    const [a, b] = (await Promise.all(['a', 'b'].map((name) => named(system, name)))) as [KeeperRef, KeeperRef];
    const [told] = snapshot.actors.map(({ state }) => (state as { readonly offered: readonly number[] }).offered);
    await until(async () => (await a.ask.offers()).slice(told?.length).includes(1));
    await a.ask.route({ key: 'keepers', item: 'routed' });
    await until(async () => (await b.ask.items()).includes('routed'));
    await system.stop(b);
    await until(async () => (await a.ask.offers()).at(-1) === 0);
    // A restored watch can be cancelled like any other.
    await a.ask.unwatch('keepers');
    const c = await system.spawn(Keeper, undefined, { node: 'n2' });
    c.tell.offer();
    await until(async () => (await system.find('keepers')).length === 1);
    expect((await a.ask.offers()).at(-1)).toBe(0);
  });

  it('stops an actor whose stop request was in flight', async () => {
    const { nodes, definitions, actors, ...snapshot } = await snapshotAfter(1, async (system) => {
      await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
    });
    const stop = { op: 'stop', id: actors[0]?.id, request: 7 };
    const restore: SystemSnapshot = {
      ...snapshot,
      ...{ nodes, definitions, actors, suspended: [] },
      channels: [
        { from: 'main', to: 'n1', lane: 'answers', messages: [{ type: 'control', op: 'stop', message: stop }] },
      ],
    };
    await using system = await createSystem({ nodes: 1, restore, logLevel: 'fatal' });
    await until(async () => (await system.whereis('a')) === undefined);
  });

  it('restarts an actor that had failed and was waiting to restart', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, 'first', { node: 'n1', name: 'a', backoff: { min: 60_000 } });
      a.tell.put('second');
      a.tell.fail();
      a.tell.put('third');
      const counters = () => system.counters().get('n1');
      await until(() => counters()?.failed === 1 && counters()?.enqueued === 3);
    });
    expect(snapshot.actors[0]).toMatchObject({ hasFailed: true, state: undefined });
    await using system = await createSystem({ nodes: 1, restore: snapshot });
    expect(await (await named(system, 'a')).ask.items()).toEqual(['first', 'third']);
  });

  it('gives new actors unused ids', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      for (let count = 0; count < 5; count++) await system.spawn(Keeper, count, { node: 'n1' });
    });
    await using system = await createSystem({ nodes: 1, restore: snapshot });
    const ids = snapshot.actors.map((actor) => String(system.actorAt(actor)));
    expect(ids).not.toContain(String(await system.spawn(Keeper, 'new', { node: 'n1' })));
    const again = await system.snapshot();
    expect(again.actors.map(({ state }) => state)).toEqual([
      ...snapshot.actors.map(({ state }) => state),
      expect.objectContaining({ items: ['new'] }),
    ]);
  });
});

describe('an actor that was suspended in an await', () => {
  it('makes the restore fail cleanly if it has no resume function', async () => {
    const snapshot = await snapshotAfter(1, async (system) => {
      const a = await system.spawn(Keeper, undefined, { node: 'n1', name: 'a' });
      a.tell.sleep(60_000);
      await system.spawn(Keeper, undefined, { node: 'main' });
      await until(() => system.counters().get('n1')?.begun === 1);
    });
    const before = handles();
    await expect(createSystem({ nodes: 1, restore: snapshot })).rejects.toMatchObject({
      code: 'TROUPE_SNAPSHOT_SUSPENDED',
      data: { actors: ['n1/a'], why: ['it awaits'] },
    });
    await until(() => handles().length <= before.length, 'nothing to be left');
  });

  it('continues through resume, which can repeat an ask that had not started', async () => {
    const snapshot = await snapshotAfter(2, async (system) => {
      const keeper = await system.spawn(Keeper, 'kept', { node: 'n2', name: 'keeper' });
      const resumer = await system.spawn(Resumer, keeper as never, { node: 'n1', name: 'resumer' });
      keeper.tell.sleep(60_000);
      await until(() => system.counters().get('n2')?.begun === 1);
      resumer.tell.collect(7);
      await until(() => system.counters().get('n2')?.enqueued === 2);
    });
    const asks = snapshot.actors.find(({ name }) => name === 'resumer')?.asks;
    expect(asks?.map(({ kind, target }) => [kind, String(target)])).toEqual([['items', 'n2/keeper']]);
    expect(snapshot.suspended.map(({ actor }) => actor)).toEqual(['n1/resumer', 'n2/keeper']);
    // The keeper has no `resume`, so edit the snapshot as if its sleep had finished.
    const awake = {
      ...snapshot,
      suspended: snapshot.suspended.slice(0, 1),
      actors: snapshot.actors.map((actor) => (actor.name === 'keeper' ? { ...actor, suspended: undefined } : actor)),
    };
    await using system = await createSystem({ nodes: 2, restore: awake });
    const resumer = (await system.whereis<RefOf<typeof Resumer>>('resumer')) as RefOf<typeof Resumer>;
    expect(await resumer.ask.resumed()).toEqual(['collect 7 items not begun']);
    expect(await resumer.ask.got()).toEqual([['kept', 'asleep']]);
  });
});

it('restores a snapshot whose modules have moved, including its refs', async () => {
  const snapshot = await snapshotAfter(1, async (system) => {
    const a = await system.spawn(Keeper, 'kept', { node: 'n1', name: 'a' });
    a.tell.put(a);
  });
  const gone = (url: string): string => url.replace('keeper', 'gone');
  await expect(createSystem({ nodes: 1, restore: relocateSnapshot(snapshot, gone) })).rejects.toMatchObject({
    code: 'TROUPE_SNAPSHOT_MISMATCH',
    message: expect.stringContaining('relocateSnapshot'),
  });
  const back = relocateSnapshot(stored(relocateSnapshot(snapshot, gone)), (url) => url.replace('gone', 'keeper'));
  await using system = await createSystem({ nodes: 1, restore: back });
  const a = (await system.whereis('a')) as RefOf<typeof Keeper>;
  expect((await a.ask.items())[1]).toBe(a);
});

it('relocateSnapshot and encodeSnapshot validate their arguments', async () => {
  const snapshot = await snapshotAfter(1, (system) => system.spawn(Keeper, undefined, { node: 'n1' }));
  const invalid = expect.objectContaining({ code: 'TROUPE_OPTION_INVALID' });
  expect(() => relocateSnapshot(snapshot, undefined as never)).toThrow(invalid);
  expect(() => relocateSnapshot(snapshot, () => undefined as never)).toThrow(invalid);
  const none = expect.objectContaining({ code: 'TROUPE_SNAPSHOT_INVALID' });
  for (const value of [undefined, null, 5, {}, { kind: 'x' }])
    expect(() => encodeSnapshot(value as never)).toThrow(none);
});

describe('restoring fails cleanly and says why', () => {
  it('promptly, even if other nodes have already created their actors', async () => {
    const snapshot = await snapshotAfter(3, async (system) => {
      const parent = await system.spawn(Keeper, undefined, { node: 'n1' });
      await parent.ask.child('n2');
      await system.spawn(Resumer, parent, { node: 'n3', name: 'broken' });
    });
    const { definitions, channels, suspended } = snapshot;
    // A suspended actor whose interrupted message is missing.
    const broken = { suspended: 'it awaits', serving: { signal: 'resume', payload: undefined } } as const;
    // A failure that waited for this timeout would outlast the test.
    const shutdown = 3_600_000;
    const actors = snapshot.actors.map((actor) => ({
      ...actor,
      policy: { ...actor.policy, shutdown },
      ...(actor.name === 'broken' && broken),
    }));
    const restore = { ...snapshot, definitions, channels, suspended, actors };
    await expect(createSystem({ nodes: 3, restore, logLevel: 'fatal' })).rejects.toThrow();
  });

  const one = () =>
    snapshotAfter(1, async (system) => {
      await system.spawn(Keeper, 'kept', { node: 'n1', name: 'a' });
    });
  const refused: readonly (readonly [what: string, change: (snapshot: SystemSnapshot) => unknown, error: object])[] = [
    [
      'for a definition that no longer exists',
      (snapshot) => {
        const rename = (key: string): string => key.replace('#Keeper', '#Keper');
        return {
          ...snapshot,
          definitions: snapshot.definitions.map((definition) => ({ ...definition, key: rename(definition.key) })),
          actors: snapshot.actors.map((actor) => ({ ...actor, definition: rename(actor.definition) })),
        };
      },
      { code: 'TROUPE_SNAPSHOT_MISMATCH', cause: { code: 'TROUPE_DEFINITION_MISSING' } },
    ],
    [
      'for different node names',
      (snapshot) => JSON.parse(JSON.stringify(snapshot).replaceAll('"n1"', '"n9"')),
      { code: 'TROUPE_SNAPSHOT_MISMATCH', data: { missing: ['n9'] } },
    ],
    [
      'for a behaviour that no longer exists',
      (snapshot) => ({ ...snapshot, actors: snapshot.actors.map((actor) => ({ ...actor, behaviours: ['open'] })) }),
      { code: 'TROUPE_SNAPSHOT_MISMATCH', data: { lost: ['open'] } },
    ],
    [
      'for a message of an unknown kind',
      (snapshot) => ({
        ...snapshot,
        actors: snapshot.actors.map((actor) => ({
          ...actor,
          mailbox: [{ kind: 'gone', payload: 1, sender: undefined, wants: 'nothing' }],
        })),
      }),
      { code: 'TROUPE_SNAPSHOT_INVALID' },
    ],
    [
      'for a periodic timer with period 0, which would hang its node',
      (snapshot) => ({
        ...snapshot,
        actors: snapshot.actors.map((actor) => ({
          ...actor,
          timers: [{ name: 'beat', left: 1, period: 0, kind: 'put', payload: 1 }],
        })),
      }),
      { code: 'TROUPE_SNAPSHOT_INVALID' },
    ],
    [
      'for an invalid shutdown timeout, which could crash the process later',
      (snapshot) => ({
        ...snapshot,
        actors: snapshot.actors.map((actor) => ({ ...actor, policy: { ...actor.policy, shutdown: 5n } })),
      }),
      { code: 'TROUPE_SNAPSHOT_INVALID', data: { path: 'snapshot.actors[0].policy.shutdown' } },
    ],
    [
      'for another format version',
      (snapshot) => ({ ...snapshot, version: 6 }),
      {
        code: 'TROUPE_SNAPSHOT_INVALID',
        message:
          'Expected the version of the snapshot to be 7, which this version of Troupe writes, got 6. Nothing was restored.',
      },
    ],
    ['for a value that is not a snapshot', () => ({ actors: [] }), { code: 'TROUPE_SNAPSHOT_INVALID' }],
    [
      'for a malformed field',
      (snapshot) => ({ ...snapshot, actors: snapshot.actors.map((actor) => ({ ...actor, mailbox: [{ kind: 1 }] })) }),
      { code: 'TROUPE_SNAPSHOT_INVALID', data: { path: 'snapshot.actors[0].mailbox[0].kind' } },
    ],
  ];
  for (const [what, change, error] of refused) {
    it(what, async () => {
      const snapshot = change(await one());
      const before = handles();
      await expect(createSystem({ nodes: 1, restore: snapshot as SystemSnapshot })).rejects.toMatchObject(error);
      await until(() => handles().length <= before.length, 'nothing to be left');
    });
  }
});
