/** A snapshot of one version of an application is restored into the next. */

import { openSnapshot } from '@troupe/snapshot';
import { createSystem, defineActor, type RefOf, type System, type SystemSnapshot } from 'troupe';
import type { ActorWorld } from 'troupe/sim';
import { ActorAddress, decodeSnapshot, encodeSnapshot, relocateSnapshot } from 'troupe/snapshot';
import { describe, expect, it } from 'vitest';
import { simulateActors } from '../simulate.ts';
import * as v1 from './fixtures/shop-v1.ts';
import * as v2 from './fixtures/shop-v2.ts';

type Step = (system: System, world: ActorWorld) => Promise<unknown>;
const MISMATCH = 'TROUPE_SNAPSHOT_MISMATCH';

const shelf = async (system: System, name = 'a') => (await system.whereis(name)) as RefOf<typeof v2.Shelf>;
const clerk = async (system: System) => (await system.whereis('clerk')) as RefOf<typeof v2.Clerk>;
const moved = (snapshot: SystemSnapshot, from = 'v1', to = 'v2'): SystemSnapshot =>
  relocateSnapshot(decodeSnapshot(encodeSnapshot(snapshot)), (url) => url.replace(`shop-${from}`, `shop-${to}`));

async function snapshotAfter(build: Step, nodes = 2): Promise<SystemSnapshot> {
  let snapshot: SystemSnapshot | undefined;
  await simulateActors({ nodes }, async (system, world) => {
    await build(system, world);
    await world.sleep(5);
    snapshot = await system.snapshot();
  });
  return moved(snapshot as SystemSnapshot);
}

/** Returns a snapshot of a system without workers that has one shelf. */
const oneShelf = (act: (a: RefOf<typeof v1.Shelf>) => unknown): Promise<SystemSnapshot> =>
  snapshotAfter(async (system) => await act(await system.spawn(v1.Shelf, undefined, { name: 'a' })), 0);

const restored = (from: SystemSnapshot, check: Step): Promise<unknown> => simulateActors({ nodes: 2, from }, check);
/** Returns the text of the error with which the simulator's restore fails. */
const failureOf = (from: SystemSnapshot): Promise<unknown> =>
  restored(from, async () => {}).catch((error: { actual: string }) => error.actual);
const restore = (snapshot: SystemSnapshot): Promise<System> => createSystem({ logLevel: 'fatal', restore: snapshot });

const renamed = (snapshot: SystemSnapshot, from: string, to: string): SystemSnapshot => {
  const rename = (key: string): string => key.replace(`#${from}`, `#${to}`);
  return {
    ...snapshot,
    definitions: snapshot.definitions.map((each) => ({ ...each, key: rename(each.key) })),
    actors: snapshot.actors.map((actor) => ({ ...actor, definition: rename(actor.definition) })),
  };
};

describe('handlers', () => {
  it('receive their queued messages after others were added, removed and reordered', async () => {
    const snapshot = await oneShelf((a) => {
      a.tell.pause();
      a.tell.put('queued');
    });
    await using system = await restore(snapshot);
    expect(await (await shelf(system)).ask.items()).toEqual(['queued']);
  });

  it.each([
    ['a queued message', 'retired', (a) => [a.tell.pause(), a.tell.retired()]],
    ['a queued message', 'list', (a) => [a.tell.pause(), a.tell.list('now a stream')]],
    ['a timer', 'retired', (a) => a.tell.retireLater()],
    ['a subscription', 'retired', (a) => a.tell.retireOnNews()],
  ] as [string, string, Parameters<typeof oneShelf>[0]][])(
    'that %s needs must exist: %s',
    async (use, handler, act) => {
      const snapshot = await oneShelf(act);
      v2.calls.length = 0;
      await expect(restore(snapshot)).rejects.toMatchObject({
        code: MISMATCH,
        message: expect.stringContaining(`main/a has ${use} for the handler '${handler}'`),
        data: { lost: [handler] },
      });
      expect(v2.calls).toEqual([]);
    },
  );

  it('are matched for messages in flight', async () => {
    const snapshot = await snapshotAfter((system) => system.spawn(v1.Shelf, undefined, { name: 'a', node: 'n1' }));
    const to = new ActorAddress('n1', snapshot.actors[0]?.id as number, v2.Shelf.key, 'a');
    const sending = (kind: string): SystemSnapshot => {
      const message = { type: 'message', to, kind, payload: 'sent', sender: undefined, wants: 'nothing' } as const;
      return { ...snapshot, channels: [{ from: 'n2', to: 'n1', lane: 'messages', messages: [message] }] };
    };
    await restored(sending('put'), async (system, world) => {
      await world.sleep(10);
      expect(await (await shelf(system)).ask.items()).toEqual(['sent']);
    });
    expect(await failureOf(sending('retired'))).toMatch(/in flight for the handler 'retired'/);
  });

  it("keep a spawn's overflow rules, and a new one gets its general rule", async () => {
    const mailbox = { capacity: 5, overflow: 'fail', kinds: { put: { overflow: 'drop-newest' } } } as const;
    await using system = await restore(
      await snapshotAfter((original) => original.spawn(v1.Shelf, undefined, { mailbox }), 0),
    );
    expect((await system.snapshot()).actors[0]?.overflow).toEqual({
      capacity: 5,
      rules: ['fail', 'fail', 'fail', 'fail', 'drop-newest'],
    });
  });
});

describe('a state', () => {
  it('with a version gives its file a format that earlier releases reject', async () => {
    const formatOf = (snapshot: SystemSnapshot): unknown =>
      (openSnapshot(encodeSnapshot(snapshot), 'system') as { version: unknown }).version;
    await using system = await createSystem();
    await system.spawn(v1.Shelf);
    expect(formatOf(await system.snapshot())).toBe(7);
    await system.spawn(v2.Shelf);
    const snapshot = await system.snapshot();
    expect([formatOf(snapshot), formatOf(relocateSnapshot(snapshot, (url) => url))]).toEqual([8, 8]);
    expect(formatOf({ ...decodeSnapshot(encodeSnapshot(snapshot)) })).toBe(8);
  });

  it('is migrated once, with the version that it had', async () => {
    await using system = await restore(await oneShelf((a) => a.ask.put('kept')));
    expect([await (await shelf(system)).ask.items(), await (await shelf(system)).ask.from()]).toEqual([['kept'], 1]);
    await system.spawn(v2.Shelf, undefined, { name: 'new' });
    await using again = await restore(decodeSnapshot(encodeSnapshot({ ...(await system.snapshot()) })));
    expect(await (await shelf(again, 'new')).ask.from()).toBe(2);
  });

  it.each([
    ['throw', 'no such item'],
    ['undefined', 'migrate returned undefined'],
    ['promise', 'must be synchronous'],
  ])('whose migration fails rejects the restore before any actor runs: %s', async (item, reason) => {
    const snapshot = await snapshotAfter(async (system) => {
      for (const node of ['main', 'n1']) {
        const other = await system.spawn(v1.Shelf, undefined, { node });
        other.tell.pause();
        other.tell.put('queued');
      }
      await (await system.spawn(v1.Shelf, undefined, { node: 'n2' })).ask.put(item);
    });
    v2.calls.length = 0;
    expect(await failureOf(snapshot)).toMatch(new RegExp(`from version 1 to 2.*${reason}`));
    expect(v2.calls).toEqual([]);
  });

  it('of a newer version is rejected', async () => {
    await using system = await restore(await oneShelf(() => {}));
    await expect(restore(moved(await system.snapshot(), 'v2', 'v1'))).rejects.toMatchObject({
      code: MISMATCH,
      data: { saved: 2, version: 1 },
    });
  });

  it('of an older version is rejected without migrate', async () => {
    await expect(restore(renamed(await oneShelf(() => {}), 'Shelf', 'Unmigrated'))).rejects.toMatchObject({
      code: MISMATCH,
      message: expect.stringMatching(/no version, which counts as 1.*no migrate function/),
    });
  });

  it.each([{ version: 0 }, { version: '2' }, { migrate: 1 }, { routingKeys: { id: 'id' } }, { routingKeys: [] }])(
    'cannot be defined with %j',
    (part) => {
      expect(() => defineActor(import.meta, 'Invalid', { init: () => ({}), on: {}, ...(part as object) })).toThrow(
        expect.objectContaining({ code: 'TROUPE_DEFINITION_INVALID' }),
      );
    },
  );
});

describe('a router', () => {
  type Opening = Parameters<RefOf<typeof v1.Clerk>['ask']['open']>[0];

  async function open(system: System, isList: boolean, routing: Opening[1], nodes = ['n2', 'main', 'n1']) {
    const shelves = [];
    for (const [at, name] of ['a', 'b', 'c'].entries())
      shelves.push(await system.spawn(v1.Shelf, undefined, { name, node: nodes[at] as string, offer: true }));
    const owner = await system.spawn(v1.Clerk, undefined, { name: 'clerk', node: nodes[2] as string });
    await owner.ask.open([isList ? shelves : 'offered', routing]);
    return owner;
  }

  it.each([true, false])('continues its round, and notices a stopped routee (a list: %s)', async (isList) => {
    const snapshot = await snapshotAfter(async (system) => (await open(system, isList, 'round-robin')).ask.where(''));
    await restored(snapshot, async (system, world) => {
      const owner = await clerk(system);
      expect([await owner.ask.where(''), await owner.ask.where(''), await owner.ask.where('')]).toEqual([
        'b',
        'c',
        'a',
      ]);
      expect(await owner.ask.isShared()).toBe(true);
      await system.stop(await shelf(system, 'a'));
      await system.spawn(v2.Shelf, undefined, { name: 'd', offer: true });
      await world.sleep(10);
      expect(await owner.ask.routees()).toEqual(isList ? ['b', 'c'] : ['b', 'c', 'd']);
    });
  });

  it('stays closed', async () => {
    const snapshot = await snapshotAfter(async (system) => (await open(system, false, 'broadcast')).ask.close());
    await restored(snapshot, async (system, world) => {
      await system.spawn(v2.Shelf, undefined, { name: 'd', offer: true });
      await world.sleep(10);
      await (await clerk(system)).ask.put('all');
      await world.sleep(10);
      const items = await Promise.all(['a', 'c', 'd'].map(async (name) => (await shelf(system, name)).ask.items()));
      expect(items).toEqual([['all'], ['all'], []]);
    });
  });

  it('sends each key to the same actor as before', async () => {
    const keys = [...'abcdefghijkl'];
    let before: unknown[] = [];
    const snapshot = await snapshotAfter(async (system) => {
      const owner = await open(system, false, 'named key');
      before = await Promise.all(keys.map((key) => owner.ask.where(key)));
    });
    expect(new Set(before).size).toBe(3);
    await restored(snapshot, async (system) => {
      const owner = await clerk(system);
      expect(await Promise.all(keys.map((key) => owner.ask.where(key)))).toEqual(before);
    });
  });

  it('needs a name for its key function, in the snapshot and in the restore', async () => {
    const onMain = ['main', 'main', 'main'];
    await expect(snapshotAfter((system) => open(system, true, 'unnamed key', onMain), 0)).rejects.toMatchObject({
      code: 'TROUPE_SNAPSHOT_ABORTED',
      message: expect.stringMatching(/state\.router.*routingKeys/s),
    });
    const snapshot = await snapshotAfter((system) => open(system, true, 'named key', onMain), 0);
    await expect(restore(renamed(snapshot, 'Clerk', 'Keyless'))).rejects.toMatchObject({
      code: MISMATCH,
      data: { lost: ['itself'] },
    });
  });
});

it("relocateSnapshot follows Troupe's moved packages, but no application's folders", async () => {
  const snapshot = await oneShelf(() => {});
  const relocatedTo = (url: string) => relocateSnapshot(snapshot, () => url).definitions.map(({ key }) => key);
  const inGroup = (group: string) =>
    new URL(`../../packages/${group}/membership/src/service/member.ts`, import.meta.url).href;
  expect(relocatedTo(inGroup('more-protocols'))).toEqual([`${inGroup('building-blocks')}#Shelf`]);
  const own = 'file:///app/packages/services/src/cache/shelf.ts';
  expect(relocatedTo(own)).toEqual([`${own}#Shelf`]);
});
