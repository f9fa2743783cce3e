/** An operator's changes and mistakes, on a store across simulated processes. */
import { AdminClient, allowAdmin } from '@troupe/service-kit';
import { createSystem, type System } from 'troupe';
import { type DhtStore, type StartOptions, start } from 'troupe/dht';
import { nats } from 'troupe/nats';
import type { ProcessWorld } from 'troupe/sim';
import { describe, expect, it } from 'vitest';
import { replicas, simulateProcesses } from '../simulate.ts';
import { codeOf, keysOf } from './fixtures/simulate.ts';

interface App {
  readonly system: System;
  readonly store: DhtStore;
  /** The code with which the start was rejected, or 'resolved'. */
  readonly outcome: string;
}
type World = ProcessWorld<Record<string, App>>;

const FOUNDERS = ['a', 'b', 'c'];
const KEYS = keysOf(20);
const OPTIONS = { processes: FOUNDERS, partitions: 4, strongPrefixes: ['!'], storage: { directory: 'data' } };

const main =
  (options: StartOptions) =>
  async ({ name }: { name: string }): Promise<App> => {
    const cluster = nats({ servers: '127.0.0.1:4222', name: 'shop', process: name });
    const system = await createSystem({ cluster });
    const starting = start(system, { ...OPTIONS, ...options });
    return { system, outcome: await codeOf(starting), store: await starting.catch(() => undefined as never) };
  };

/** Starts the founders, and stores `KEYS` and a strong key. The log must contain `logged` afterwards. */
async function scripted(options: StartOptions, run: (world: World) => Promise<void>, logged?: string): Promise<void> {
  const founders = (options.processes ?? FOUNDERS) as string[];
  const processes = replicas([...'abcdef'], main(options));
  const { logs } = await simulateProcesses<Record<string, App>>(
    { processes, safetyTicks: 600_000, seed: 1 },
    async (world) => {
      for (const name of world.processes) if (!founders.includes(name)) world.kill(name);
      await Promise.all(founders.map(world.whenUp));
      await fill(world, 'first', founders.length);
      await run(world);
    },
  );
  if (logged !== undefined) expect(JSON.stringify(logs)).toContain(logged);
}

async function fill(world: World, value: string, w = 3): Promise<void> {
  await world.call('a', ({ store }) => store.rebalanced());
  await world.sleep(500);
  await world.call('a', ({ store }) => Promise.all(['!key', ...KEYS].map((key) => store.put(key, value, { w }))));
}

const valuesAt = (world: World, name: string) =>
  world.call(name, async ({ store }) => [...new Set(await store.getMany(['!key', ...KEYS]))]);
const healthAt = (world: World, name: string, kind = 'dht') =>
  world.call(name, async ({ system }) =>
    (await system.health()).parts.find((part) => part.type === 'group' && part.kind === kind),
  );
const votersAt = async (world: World, name: string) => (await healthAt(world, name, 'raft'))?.group?.members.toSorted();
const keysAt = (world: World, name: string) =>
  world.call(name, async ({ store }) => ((await store.status()).members.get(name) as { keys: number }).keys);

async function started(world: World, name: string, options?: StartOptions): Promise<string> {
  await (options === undefined ? world.start(name) : world.upgrade(name, main(options)));
  return await world.call(name, ({ outcome }) => outcome);
}

async function untilReady(world: World, name: string): Promise<void> {
  while (!(await world.call(name, async ({ system }) => (await system.health()).isReady))) await world.sleep(50);
}

describe('the members of a DHT across processes', { timeout: 120_000 }, () => {
  it.each([
    ['abc', 'def', OPTIONS.storage],
    ['abc', 'def', 'memory'],
    ['a', 'd', OPTIONS.storage],
  ] as const)('passes the votes of the founders %s to %s, with the storage %j', (founders, successors, storage) =>
    scripted({ processes: [...founders], storage }, async (world) => {
      for (const [at, name] of [...successors].entries()) {
        const founder = founders[at] as string;
        await world.start(name);
        await world.call(founder, ({ store }) => store.addMember(name));
        expect(await votersAt(world, name)).not.toContain(name);
        await world.call(at === 1 ? name : founder, ({ store }) => store.removeMember(founder));
        world.kill(founder);
      }
      await world.restart('d');
      await world.sleep(3_000);
      expect(await votersAt(world, 'd')).toEqual([...successors]);
      expect(await valuesAt(world, 'd')).toEqual(['first']);
      for (const kind of ['dht', 'raft']) expect(await healthAt(world, 'd', kind)).toMatchObject({ state: 'ok' });
      await world.start('a');
      await world.call('a', ({ store }) => store.rebalanced());
      const members = await world.call('a', async ({ store }) => [...(await store.listMembers()).keys()]);
      expect(members).toEqual(['a', ...successors]);
    }),
  );

  it('rejects a restore beside the old processes, and completes it once they have stopped', () =>
    scripted({}, async (world) => {
      await world.call('a', ({ store }) => store.backup('/backup'));
      const backup = (await world.disk('a').readFile('/backup')) as Uint8Array;
      const restoring = { storage: { directory: 'restored', restore: '/backup' } };
      for (const name of ['b', 'c']) await world.disk(name).writeFile('/backup', backup);
      await fill(world, 'second');
      expect(await started(world, 'a', restoring)).toBe('TROUPE_RESTORE_MISMATCH');
      await Promise.all(FOUNDERS.map((name) => world.stop(name)));
      await Promise.all(FOUNDERS.map((name) => started(world, name, restoring)));
      await untilReady(world, 'a');
      expect(await valuesAt(world, 'a')).toEqual(['first']);

      await fill(world, 'third');
      await world.stop('c');
      await world.disk('c').remove('restored');
      expect(await started(world, 'c')).toBe('resolved');
      await untilReady(world, 'c');
      expect(await valuesAt(world, 'c')).toEqual(['third']);
    }));

  it('takes no deleted keys from a copy that has no record and has missed a ring change', () =>
    scripted({}, async (world) => {
      const add = async (name: string) => {
        await world.start(name);
        await world.call('a', ({ store }) => store.addMember(name));
      };
      await add('d');
      await world.stop('d');
      // Release 0.2 writes neither file.
      for (const file of ['group.json', 'origin']) await world.disk('d').remove(`data/members/d/${file}`);
      const old = world.disk('d').copy();
      await add('d');
      await world.call('a', ({ store }) => Promise.all(['!key', ...KEYS].map((key) => store.delete(key))));
      await world.sleep(20_000);
      await add('e');
      await world.stop('d');
      world.disk('d').replace(old);
      await world.start('d');
      await world.sleep(10_000);
      expect(await valuesAt(world, 'a')).toEqual([undefined]);
      expect(await healthAt(world, 'd')).toMatchObject({
        state: 'not-ready',
        reason: expect.stringMatching(/older copy/),
      });
      await world.stop('d');
      world.disk('d').wipe();
      await add('d');
      expect(await valuesAt(world, 'd')).toEqual([undefined]);
    }));

  it('is degraded without a removed member, which returns with a warning and without its deleted keys', async () => {
    await scripted(
      {},
      async (world) => {
        await world.stop('c');
        await world.call(
          'a',
          async ({ system, store }) => void (await allowAdmin(system, { services: [store], commands: ['members'] })),
        );
        await world.sleep(500);
        const remove = async ({ system }: App) => [
          ...(await (await AdminClient.connect(system)).members('dht', 'removeMember', 'c', 60_000)),
        ];
        expect(Object.fromEntries(await world.call('b', remove))).toEqual({ a: 'voter', b: 'voter' });
        expect(await healthAt(world, 'a')).toMatchObject({
          state: 'degraded',
          reason: expect.stringContaining('2 of 3 members.'),
        });
        await world.call('a', ({ store }) => store.delete('key-0'));
        await world.sleep(3_000);
        expect(await started(world, 'c')).toBe('resolved');
        await world.sleep(5_000);
        expect([await keysAt(world, 'c'), await votersAt(world, 'a')]).toEqual([KEYS.length - 1, FOUNDERS]);
      },
      'as after a removal',
    );
  });

  it('keeps an overdue member while another process is back without its member', () =>
    scripted({ removeAfter: 500 }, async (world) => {
      await world.start('d');
      await world.call('a', ({ store }) => store.addMember('d'));
      await world.call('d', ({ store }) => store.close());
      await world.stop('c');
      await world.sleep(5_000);
      expect(await world.call('a', ({ store }) => store.ring.next)).toBeNull();
    }));

  it('does not suspect a process that only the options list', () =>
    scripted({}, async (world) => {
      await started(world, 'a', { processes: [...FOUNDERS, 'z'] });
      const { members } = await world.call('a', ({ store }) => store.status());
      expect(members.get('a')).toMatchObject({ suspected: [] });
    }));

  it('is degraded while the disk of a member hangs', () =>
    scripted({}, async (world) => {
      world.disk('c').slow(15_000);
      await world.call('a', ({ store }) => store.put('key', 1));
      expect(await healthAt(world, 'a')).toMatchObject({ reason: expect.stringContaining('behind the group: c') });
    }));

  it('does not remove the last replica of a key', () =>
    scripted({ n: 1, processes: ['a'], partitions: 16 }, async (world) => {
      await world.start('b');
      await world.call('a', ({ store }) => store.addMember('b'));
      await world.stop('b');
      expect(await world.call('a', ({ store }) => codeOf(store.removeMember('b')))).toBe('TROUPE_DHT_UNAVAILABLE');
    }));

  it('keeps its keys in memory through a rolling restart that waits for readiness', () =>
    scripted({ storage: 'memory', rebalance: { bytesPerSecond: 200 } }, async (world) => {
      for (const name of FOUNDERS) {
        await world.restart(name);
        expect(await healthAt(world, name)).toMatchObject({ state: 'not-ready' });
        expect(await healthAt(world, name === 'a' ? 'b' : 'a')).toMatchObject({ state: 'degraded' });
        await untilReady(world, name);
      }
      expect(await valuesAt(world, 'c')).toEqual(['first']);
    }));

  it('has the writes that it missed when it is ready, and is ready alone after a full stop', () =>
    scripted({ antiEntropyInterval: 1e6 }, async (world) => {
      await world.stop('c');
      await world.call('a', ({ store }) => store.put('missed', 1));
      await world.start('c');
      await untilReady(world, 'c');
      expect(await keysAt(world, 'c')).toBe(KEYS.length + 1);
      await Promise.all(FOUNDERS.map((name) => world.stop(name)));
      await world.start('a');
      await untilReady(world, 'a');
    }));

  it.each(['c', 'd'])('rejects an older copy and the files of another store in process %s', (name) =>
    scripted({}, async (world) => {
      const stoppedCopy = async () => {
        await world.start('d');
        await world.call('a', ({ store }) => store.addMember('d'));
        await world.stop(name);
        return world.disk(name).copy();
      };
      const foreign = await stoppedCopy();
      for (const each of 'abcd') await world.stop(each).then(() => world.disk(each).wipe());
      await Promise.all(FOUNDERS.map((each) => world.start(each)));
      const older = await stoppedCopy();
      await world.start(name);
      await fill(world, 'second');
      const outcomes: string[] = [];
      for (const copy of [foreign, older, undefined]) {
        await world.stop(name);
        if (copy === undefined) world.disk(name).wipe();
        else world.disk(name).replace(copy);
        outcomes.push(await started(world, name));
      }
      expect(outcomes).toEqual(['TROUPE_DHT_FOREIGN_DIRECTORY', 'TROUPE_GROUP_STORE_OUTDATED', 'resolved']);
      await world.call('a', ({ store }) => store.replaceMember(name));
      expect(await valuesAt(world, name)).toEqual(['second']);
    }),
  );

  it('stops an older copy that has started before the others', () =>
    scripted({}, async (world) => {
      const older = world.disk('c').copy();
      await fill(world, 'second');
      for (const name of 'cba') await world.stop(name);
      world.disk('c').replace(older);
      for (const name of 'cba') expect(await started(world, name)).toBe('resolved');
      await world.sleep(3_000);
      expect(await healthAt(world, 'c')).toMatchObject({
        state: 'not-ready',
        reason: expect.stringContaining('older copy'),
      });
      expect(await valuesAt(world, 'a')).toEqual(['second']);
    }));

  it.each(['recovery/raft/c', 'recovery/state', '.replaced'])(
    'recovers from one process, after a power loss at %s',
    (path) =>
      scripted({}, async (world) => {
        expect(await started(world, 'c', { recoverFrom: 'c' })).toBe('TROUPE_DHT_INVALID');
        for (const name of FOUNDERS) await world.stop(name);
        for (const name of 'ab') world.disk(name).wipe();
        world.start('c').catch(() => {});
        while (!(await world.disk('c').exists(`data/${path}`))) await world.sleep(1);
        world.kill('c', { powerLoss: true });
        for (const name of 'cab') expect(await started(world, name, { recoverFrom: 'c' })).toBe('resolved');
        await world.call('a', ({ store }) => store.rebalanced());
        await world.stop('c');
        await world.sleep(3_000);
        expect(await valuesAt(world, 'a')).toEqual(['first']);
        expect(await started(world, 'c')).toBe('resolved');
        expect(await votersAt(world, 'c')).toEqual(FOUNDERS);
      }),
  );
});
