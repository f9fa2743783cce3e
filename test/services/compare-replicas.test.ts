/** The members of Raft and Paxos groups compare their states. The shipped code runs in simulated processes. */
import { AdminClient } from '@troupe/service-kit';
import * as paxos from 'troupe/paxos';
import * as raft from 'troupe/raft';
import { allowAdmin } from 'troupe/service';
import { describe, expect, it } from 'vitest';
import { type Protocol, protocols } from '../replication/protocols.fixture.ts';
import { Opaque, outside, PaxosTable, RaftTable } from './fixtures/checked.ts';
import { mainOf, simulate, use, type World, writeTwice } from './fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const processes = ['a', 'b', 'c'];
const LONG = { timeout: 120_000 };
const EQUAL = { matching: processes, differing: [], index: expect.any(Number) };

const main = (start: Subject['start']) => mainOf({ start } as Subject, { processes });
const run = (start: Subject['start'], scenario: (world: World) => Promise<void>): Promise<void> =>
  simulate(processes, main(start), async (world) => {
    Object.assign(outside, { draws: [], snapshots: 0 });
    await Promise.all(processes.map(world.whenUp));
    await scenario(world);
  });
const compare = async (world: World): Promise<Any> => {
  await world.sleep(1_000);
  return (await use<Any>(world, 'a', (handle) => handle.compareReplicas()))[0];
};
const propose = (world: World, key: string) => use(world, 'a', (handle) => handle.propose(key));
const unhealthy = (world: World): Promise<string[]> =>
  use(world, 'b', async (_handle, system) =>
    (await system.health()).parts.flatMap(({ state, name }: Any) => (state === 'ok' ? [] : [name])),
  );

describe.each<[string, Subject['start']]>([
  ['raft', (system, options) => raft.start(system, { ...options, machine: RaftTable })],
  ['paxos', (system, options) => paxos.start(system, { ...options, machine: PaxosTable })],
])('%s', (id, start) => {
  it('stops a leader that differs in the background, and does nothing more while idle', LONG, () =>
    run(start, async (world) => {
      // The leader applies a command first.
      outside.draws = [1];
      await propose(world, 'key');
      const leader = await use(world, 'a', async (handle) => handle.leader);
      await world.sleep(62_000);
      expect(await unhealthy(world)).toEqual([NAME]);
      await world.sleep(85_000);
      const { snapshots } = outside;
      await world.sleep(85_000);
      expect(outside.snapshots).toBe(snapshots);
      await propose(world, 'key');
      const others = processes.filter((name) => name !== leader);
      expect(await compare(world)).toMatchObject({ matching: others, differing: [] });
    }),
  );

  it('ignores the order of a restored map, and skips members that are down', LONG, () =>
    run(start, async (world) => {
      for (const key of ['x', 'y', 'z']) await propose(world, key);
      await use(world, 'a', (handle) => handle.takeSnapshot('c'));
      await world.restart('c');
      expect(await compare(world)).toMatchObject(EQUAL);
      await use(world, 'a', async (handle) => {
        const cancelled = handle.compareReplicas({ signal: AbortSignal.abort() });
        await expect(cancelled).rejects.toMatchObject({ kind: 'cancelled' });
        await expect(handle.compareReplicas({ timout: 1 })).rejects.toMatchObject({ kind: 'invalid' });
      });
      world.kill('c');
      outside.draws = [1, 2];
      await propose(world, 'x');
      expect(await compare(world)).toMatchObject({ differing: ['a', 'b'], skipped: { c: 'It did not answer.' } });
      world.kill('b');
      expect(await compare(world)).toMatchObject({ index: null, matching: [], differing: [] });
    }),
  );

  it('compares only the members that run the same version', LONG, () => {
    const protocol = protocols[id] as Protocol;
    return run(
      (system) => protocol.start(system, 1, false),
      async (world) => {
        await propose(world, 'lower case');
        await world.upgrade(
          'c',
          main((system) => protocol.start(system, 'relabelled', true)),
        );
        const skipped = { c: expect.stringContaining('version') };
        expect(await compare(world)).toMatchObject({ matching: ['a', 'b'], differing: [], skipped });
      },
    );
  });
});

it.each(['raft', 'paxos', 'lock', 'saga', 'transactions', 'queue'])(
  '%s: an administrator compares the replicas during writes',
  LONG,
  (id) => {
    const subject = SUBJECTS[id] as Subject;
    return run(subject.start, async (world) => {
      await writeTwice(world, subject);
      await use(
        world,
        'a',
        async (handle, system) => void (await allowAdmin(system, { services: [handle], commands: ['compare'] })),
      );
      const [results] = await Promise.all([
        use(world, 'b', async (_handle, system) => (await AdminClient.connect(system)).compare(NAME, 10_000)),
        use(world, 'c', async (handle, system) => {
          for (let number = 3; number < 12; number++) await subject.write(handle, number, undefined, system);
        }),
      ]);
      expect(results.length).toBeGreaterThan(0);
      for (const result of results) expect(result).toMatchObject(EQUAL);
    });
  },
);

it('raft: unequal snapshots of an unknown format are inconclusive', LONG, () =>
  run(
    (system, options) => raft.start(system, { ...options, machine: Opaque }),
    async (world) => {
      await propose(world, 'key');
      expect(await compare(world)).toMatchObject(EQUAL);
      outside.draws = [1];
      const { matching, differing, skipped } = await compare(world);
      expect([matching.length, differing, Object.values(skipped)]).toEqual([
        2,
        [],
        [expect.stringMatching(/digestItems/)],
      ]);
      expect(await unhealthy(world)).toEqual([]);
    },
  ),
);
