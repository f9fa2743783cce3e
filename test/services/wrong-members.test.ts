/** What every replicated service does with a member that has the wrong files or the wrong machine, or is stuck. */
import { describe, expect, it } from 'vitest';
import { allUp } from '../simulate.ts';
import * as next from './fixtures/next-machines.ts';
import { forEachService, membersOf, onNodes, replicatedOnDisk } from './fixtures/scenarios.ts';
import {
  healthOf,
  holds,
  mainOf,
  problemsOf,
  simulate,
  startError,
  until,
  use,
  type World,
} from './fixtures/simulated.ts';
import { type Any, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const OUTDATED = 'TROUPE_GROUP_STORE_OUTDATED';
const directory = '/data';

const repairsOlderCopy = (subject: Subject): boolean => subject === SUBJECTS['pbft'];
const write = (world: World, subject: Subject, number: number): Promise<number> =>
  use(world, 'a', (handle, system) => subject.write(handle, number, undefined, system));
const stopAll = (world: World) => allUp(world).then(() => Promise.all(world.processes.map(world.stop)));
const startAll = (world: World) => Promise.all(world.processes.map(world.start));
const reasonsOf = async (world: World, name: string): Promise<string> =>
  JSON.stringify(problemsOf(await healthOf(world, name)));

async function untilHealthy(world: World): Promise<void> {
  for (const name of world.processes) {
    await until(world, name, 'isHealthy');
    expect(await startError(world, name)).toBeUndefined();
  }
}

/** Returns the directories of b's stores. */
async function storesOfB(world: World, process: string, parent = directory): Promise<string[]> {
  const names = await world
    .disk(process)
    .list(parent)
    .catch((): string[] => []);
  if (names.includes('b')) return [`${parent}/b`];
  return (await Promise.all(names.map((name) => storesOfB(world, process, `${parent}/${name}`)))).flat();
}

async function removeB(world: World, process: string): Promise<void> {
  for (const path of await storesOfB(world, process)) await world.disk(process).remove(path);
}

/** Copies b's stores, and returns the function that puts the copies back. */
async function copyOfB(world: World, process: string): Promise<() => void> {
  const copies = (await storesOfB(world, process)).map((path) => world.disk(process).copy(path));
  expect(copies).not.toEqual([]);
  return () => {
    for (const copy of copies) world.disk(process).replace(copy);
  };
}

/** Gives b a new store in the way that `advice` names. `process` runs b. */
async function follow(advice: string, world: World, subject: Subject, placement: object, process: string) {
  const start = (name: string, storage: object) => world.upgrade(name, mainOf(subject, { ...placement, storage }));
  if (process === 'b' && advice.includes('a quorum of the processes calls handle.replaceMember')) {
    const calls = [...'acd'].map((name) => use(world, name, (handle) => handle.replaceMember('b')));
    await world.sleep(2_000);
    return await Promise.all([...calls, start(process, { directory })]);
  }
  if (/storage\.join|join: true/.test(advice)) return await start(process, { directory, create: true, join: true });
  if (advice.includes('delete its folders')) return await removeB(world, process).then(() => world.restart(process));
  expect(advice).toMatch(/handle\.backup.*storage\.restore/);
  await use(world, 'a', (handle) => handle.backup('/backup'));
  const backup = (await world.disk('a').readFile('/backup')) as Uint8Array;
  await stopAll(world);
  for (const name of world.processes) {
    world.disk(name).wipe();
    await world.disk(name).writeFile('/restore', backup);
  }
  await Promise.all(world.processes.map((name) => start(name, { directory, restore: '/restore' })));
}

describe.each([
  { where: 'in one process', process: 'a', placementOf: (subject: Subject): Any => onNodes(subject) },
  { where: 'in a cluster', process: 'b', placementOf: (subject: Subject): Any => ({ processes: membersOf(subject) }) },
])('$where', ({ process, placementOf }) => {
  forEachService(
    'rejects or refills the files of another store, an older copy, and none',
    replicatedOnDisk,
    async (subject) => {
      const placement = placementOf(subject);
      const main = mainOf(subject, placement);
      await simulate(placement.processes ?? ['a'], main, async (world) => {
        const restartWith = async (change: () => unknown): Promise<Any> => {
          await world.stop(process);
          await change();
          await world.upgrade(process, main);
          return await startError(world, process);
        };
        await write(world, subject, 1);
        await stopAll(world);
        const mountForeign = await copyOfB(world, process);
        for (const name of world.processes) world.disk(name).wipe();
        await startAll(world);
        await write(world, subject, 2);
        await untilHealthy(world);
        await world.stop(process);
        const mountCopy = await copyOfB(world, process);
        expect(await restartWith(mountForeign)).toMatchObject({ code: expect.stringMatching(/FOREIGN|MISMATCH/) });
        expect(await restartWith(mountCopy)).toBeUndefined();

        for (const [number, fault, code] of [
          [3, mountCopy, OUTDATED],
          [4, () => removeB(world, process), 'MISSING'],
        ] as const) {
          const receipt = await write(world, subject, number);
          const error = await restartWith(fault);
          if (error !== undefined) {
            expect(error.code).toContain(code);
            if (process === 'b') expect((await healthOf(world, 'a')).isHealthy).toBe(false);
            await follow(error.message, world, subject, placement, process);
          } else if (subject.lostMember !== 'refilled' && !repairsOlderCopy(subject)) {
            // A group on threads may run without the member.
            expect(process).toBe('a');
            await follow(await reasonsOf(world, 'a'), world, subject, placement, process);
          }
          await untilHealthy(world);
          expect(await holds(world, subject, receipt, process)).toBe(true);
        }
        if (process === 'a') return;
        // Every quorum now needs b.
        await world.stop('c');
        expect(await holds(world, subject, await write(world, subject, 5), 'b')).toBe(true);
      });
    },
  );
});

describe('in a cluster', () => {
  const protocols = ['raft', 'paxos', 'own protocol'].map((id) => SUBJECTS[id]);
  const isProtocol = (subject: Subject): boolean => protocols.includes(subject);

  forEachService('stops an older copy that has started before the others', isProtocol, async (subject) => {
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      await write(world, subject, 1);
      await allUp(world);
      const mountCopy = await copyOfB(world, 'b');
      const receipt = await write(world, subject, 2);
      await world.sleep(6_000);
      for (const name of processes) world.kill(name, { powerLoss: true });
      mountCopy();
      await world.start('b');
      for (const name of processes) if (name !== 'b') await world.start(name);
      await until(world, 'b', 'isReady', false);
      expect(await reasonsOf(world, 'b')).toContain('older copy');
      expect(await holds(world, subject, receipt)).toBe(true);
      expect((await healthOf(world, 'a')).isHealthy).toBe(false);
    });
  });

  forEachService(
    'is not healthy while the disk of another process is full or hangs',
    replicatedOnDisk,
    async (subject) => {
      const processes = membersOf(subject);
      await simulate(processes, mainOf(subject, { processes }), async (world) => {
        await write(world, subject, 1);
        await untilHealthy(world);
        const disk = world.disk('c');
        let number = 1;
        for (const fault of [() => disk.fill(), () => disk.slow(4_000)]) {
          fault();
          const writing = write(world, subject, ++number);
          await world.sleep(1_500);
          expect((await healthOf(world, 'a')).isHealthy, String(fault)).toBe(false);
          disk.free();
          disk.slow(0);
          await writing;
          await write(world, subject, ++number);
          await untilHealthy(world);
        }
      });
    },
  );

  forEachService('forms no quorum with an older copy when a paused member returns', isProtocol, async (subject) => {
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      await write(world, subject, 1);
      await untilHealthy(world);
      const mountCopy = await copyOfB(world, 'b');
      await world.restart('b');
      // c knows that the copy is old, but lacks the write.
      await world.stop('c');
      const receipt = await write(world, subject, 2);
      await Promise.all(['a', 'b'].map(world.stop));
      await world.start('c');
      world.pause('c', 4_000);
      mountCopy();
      await world.start('b');
      const reads = ['b', 'c'].map((name) => holds(world, subject, receipt, name).catch(() => 'rejected'));
      await world.sleep(6_000);
      await world.start('a');
      expect(await Promise.all(reads)).not.toContain(false);
      expect(await holds(world, subject, receipt)).toBe(true);
    });
  });

  const MACHINES: Record<string, unknown> = { raft: next.RaftStore, paxos: next.PaxosStore, pbft: next.PbftStore };

  it.each([
    ['raft', 'machine', { machine: next.RaftStore }, 'TROUPE_RAFT_OTHER_MACHINE'],
    ['paxos', 'machine', { machine: next.PaxosStore }, 'TROUPE_PAXOS_FOREIGN_STORE'],
    ['paxos', 'quorum', { phase2Quorum: 1 }, 'TROUPE_PAXOS_FOREIGN_STORE'],
    ['pbft', 'machine', { machine: next.PbftStore }, 'TROUPE_PBFT_OTHER_MACHINE'],
    ['pbft', 'authentication', { authentication: 'mac' }, 'TROUPE_PBFT_OTHER_MACHINE'],
    ['own protocol', 'version', {}, 'TROUPE_GROUP_MISMATCH'],
  ])('%s: rejects a founder with another %s, until it is corrected', async (id, _, difference, code) => {
    const subject = SUBJECTS[id] as Subject;
    const processes = membersOf(subject);
    const main = mainOf(subject, { processes });
    const other = mainOf(id in MACHINES ? subject : { ...subject, ...next.Register }, { processes, ...difference });
    await simulate(
      processes,
      (process: Any) => (process.name === 'b' ? other : main)(process),
      async (world) => {
        await world.whenUp('b');
        expect(await startError(world, 'b')).toMatchObject({ code });
        await world.upgrade('b', main);
        await untilHealthy(world);
      },
    );
  });

  it.each(Object.keys(MACHINES))(
    '%s: rolls a declared upgrade of the machine, and is degraded meanwhile',
    async (id) => {
      const subject = SUBJECTS[id] as Subject;
      const processes = membersOf(subject);
      await simulate(processes, mainOf(subject, { processes }), async (world) => {
        const receipt = await write(world, subject, 1);
        await untilHealthy(world);
        for (const name of processes) await use(world, name, async (handle) => await handle.takeSnapshot?.(name));
        for (const name of processes) {
          await world.upgrade(name, mainOf(subject, { processes, machine: MACHINES[id], acceptMachine: true }));
          await until(world, name, 'isReady');
          expect(await holds(world, subject, receipt, name)).toBe(true);
          if (name === 'a') expect(await reasonsOf(world, 'c')).toContain('different machines');
        }
        await untilHealthy(world);
      });
    },
  );

  it.each([
    ['paxos', 'chosen'],
    ['pbft', 'lastExecuted'],
  ])('%s: is not ready until a restarted member has caught up', async (id, position) => {
    const subject = SUBJECTS[id] as Subject;
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      await untilHealthy(world);
      await world.stop('c');
      const value = 'x'.repeat(250_000);
      for (let key = 0; key < 16; key++)
        await use(world, 'a', (handle) => handle.propose({ kind: 'put', key: `${key}`, value }));
      const positionOf = (name: string): Promise<number> =>
        use(world, name, async (handle) => (await handle.status()).get(name)[position]);
      const goal = await positionOf('a');
      world.broker.slow('c', 20);
      await world.start('c');
      expect(await positionOf('c')).toBeLessThan(goal);
      await until(world, 'c', 'isReady');
      expect(await positionOf('c')).toBeGreaterThanOrEqual(goal);
    });
  });
});
