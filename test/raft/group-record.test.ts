/** An operator's mistakes with the members of a Raft group. The shipped code runs in simulated processes. */
import { RecordKeeper } from '@troupe/service-kit/internal';
import { TroupeError } from 'troupe';
import { defineRaft, keyValue } from 'troupe/raft';
import { describe, expect, it, vi } from 'vitest';
import { sweep } from '../repetitions.ts';
import { onNodes } from '../services/fixtures/scenarios.ts';
import { holds, mainOf, simulate, startError, use, type World, writeTwice } from '../services/fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from '../services/fixtures/subjects.ts';
import { allUp } from '../simulate.ts';

export const Versioned = defineRaft(import.meta, 'Versioned', keyValue());

const subject = SUBJECTS['raft'] as Subject;
const processes = ['a', 'b', 'c'];
const main = mainOf(subject, { processes });
const join = { directory: '/data', create: true, join: true };
const OUTDATED = { code: 'TROUPE_GROUP_STORE_OUTDATED', kind: 'invalid' };
const OTHER_MACHINE = { code: 'TROUPE_RAFT_OTHER_MACHINE', kind: 'invalid' };

const write = (world: World, value: number, name = 'a'): Promise<number> =>
  use(world, name, (handle, system) => subject.write(handle, value, undefined, system));

const call = (world: World, name: string, method: string, ...args: unknown[]): Promise<Any> =>
  world.call(name, ({ handle }) => handle[method](...args));

async function health(world: World, name: string): Promise<string> {
  const { parts } = await world.call(name, ({ system }) => system.health());
  const { state, reason } = parts.find(({ type }: Any) => type === 'group');
  return `${state}: ${reason}`;
}

/** Runs a scenario on a group that has data, and whose leader is a. */
const inGroup = (run: (world: World) => Promise<void>, names = processes, start = main): Promise<void> =>
  simulate(names, start, async (world) => {
    await writeTwice(world, subject);
    await allUp(world);
    if ((await call(world, 'a', 'status')).get('a').role !== 'leader')
      await call(world, 'a', 'transferLeadership', 'a');
    await run(world);
  });

it('continues the join of a start after changes with an unknown outcome', () =>
  inGroup(
    async (world) => {
      let admin: Any;
      await world.call('a', ({ handle }) => void (admin = Object.getPrototypeOf(handle.membership.admin)));
      const { leader } = admin;
      using requests = vi.spyOn(admin, 'leader');
      requests.mockImplementation(async function (this: unknown, request, options) {
        const reply = await leader.call(this, request, options);
        if (reply.kind !== 'membership-changed') return reply;
        throw new TroupeError('TROUPE_RAFT_OUTCOME_UNKNOWN', 'The leader changed.');
      });
      world.kill('c');
      world.disk('c').wipe();
      await world.start('c');
      expect(await startError(world, 'c')).toBeUndefined();
      expect((await call(world, 'c', 'listMembers')).get('c')).toBe('voter');
      expect(requests.mock.settledResults.map(({ type }) => type)).toContain('rejected');
    },
    processes,
    mainOf(subject, { processes, storage: join }),
  ));

it('keeps a member running that meets only a member with the store of another group', () =>
  inGroup(async (world) => {
    const foreign = world.disk('a').copy();
    for (const name of processes) {
      world.kill(name);
      world.disk(name).wipe();
    }
    await Promise.all(processes.map(world.start));
    const receipt = await writeTwice(world, subject);
    for (const name of ['a', 'c']) await world.stop(name);
    world.disk('a').replace(foreign);
    world.pause('b', 15_000);
    await world.start('a');
    await world.sleep(20_000);
    expect(await health(world, 'a')).toMatch(/created separately/);
    await world.stop('a');
    await world.start('c');
    await world.sleep(2_000);
    expect(await health(world, 'b')).toMatch(/2 of 3 members are available/);
    expect(await holds(world, subject, receipt, 'b')).toBe(true);
  }));

describe('an older copy of a store', () => {
  it('is rejected by the leader if it is only moments old, and the current store still starts', () =>
    inGroup(async (world) => {
      const old = world.disk('c').copy();
      await write(world, 3);
      await world.sleep(100);
      world.kill('c');
      const current = world.disk('c').copy();
      world.disk('c').replace(old);
      await world.start('c');
      expect(await startError(world, 'c')).toMatchObject(OUTDATED);
      await call(world, 'a', 'transferLeadership', 'b');
      await world.restart('c');
      expect(await startError(world, 'c')).toMatchObject(OUTDATED);
      world.kill('c');
      world.disk('c').replace(current);
      await world.start('c');
      expect(await health(world, 'c')).toMatch(/^ok/);
    }));

  it.each([false, true])('does not elect a member that lacks a write after a power loss (join: %s)', (refills) =>
    inGroup(
      async (world) => {
        const old = world.disk('c').copy();
        await write(world, 3);
        await world.sleep(6_000);
        world.kill('b', { powerLoss: true });
        const receipt = await write(world, 4);
        for (const name of ['a', 'c']) world.kill(name, { powerLoss: true });
        world.disk('c').replace(old);
        // Alone, it raises its count beyond the one that b remembers.
        await world.start('c');
        await world.restart('c');
        await world.start('b');
        await world.sleep(5_000);
        expect(await health(world, 'b')).toMatch(/no majority/);
        await world.start('a');
        expect(await holds(world, subject, receipt)).toBe(true);
        if (refills) await world.sleep(5_000);
        else {
          expect(await health(world, 'c')).toMatch(/^not-ready.*older copy/);
          await call(world, 'a', 'replaceMember', 'c');
        }
        expect(await health(world, 'c')).toMatch(/^ok/);
        world.kill('a');
        await world.restart('c');
        expect(await holds(world, subject, receipt, 'c')).toBe(true);
      },
      processes,
      refills ? mainOf(subject, { processes, storage: join }) : main,
    ),
  );

  it('does not vote while the records that would expose it are delayed', () =>
    inGroup(async (world) => {
      const old = world.disk('c').copy();
      await write(world, 3);
      await world.sleep(6_000);
      world.kill('b');
      const receipt = await write(world, 4);
      for (const name of ['a', 'c']) world.kill(name);
      world.disk('c').replace(old);
      {
        using _delay = vi.spyOn(RecordKeeper.prototype, 'report', 'get').mockReturnValue({} as never);
        for (const name of ['c', 'b']) await world.start(name);
        await world.sleep(10_000);
      }
      await world.sleep(2_000);
      await world.start('a');
      expect(await holds(world, subject, receipt)).toBe(true);
      expect(await health(world, 'c')).toMatch(/^not-ready.*older copy/);
    }));

  it('is rejected or refilled on threads, and a copy of all stores is accepted', () =>
    simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      const disk = world.disk('a');
      const first = await writeTwice(world, subject);
      const [all, one] = [disk.copy('/data'), disk.copy('/data/c')];
      const second = await write(world, 3);
      await world.stop('a');
      disk.replace(one);
      await world.start('a');
      expect(await startError(world, 'a')).toMatchObject(OUTDATED);
      await world.upgrade('a', mainOf(subject, { ...onNodes(subject), storage: join }));
      await world.upgrade('a', mainOf(subject, onNodes(subject)));
      expect(await holds(world, subject, second)).toBe(true);
      await world.stop('a');
      disk.replace(all);
      await world.start('a');
      expect(await holds(world, subject, first)).toBe(true);
    }));

  it.each([true, false])('is not confused with the new store of a killed rejoin (origin written: %s)', (hasOrigin) =>
    inGroup(async (world) => {
      const disk = world.disk('c');
      await call(world, 'c', 'removeMember', 'c');
      await disk.remove('/data/c');
      disk.slow(10);
      call(world, 'c', 'addMember', 'c').catch(() => {});
      while (!(await disk.exists('/data/c/origin')));
      world.kill('c');
      expect(await disk.exists('/data/c/group.json')).toBe(false);
      if (!hasOrigin) await disk.remove('/data/c/origin');
      await world.start('c');
      expect(await startError(world, 'c')).toBeUndefined();
      expect(await health(world, 'c')).toMatch(/^ok.*3 of 3/);
    }),
  );

  it.each(['abc', 'cab'])('is not confused with a store that was replaced during a rollback (order: %s)', (order) =>
    inGroup(async (world) => {
      const stopAll = () => Promise.all(processes.map((name) => world.stop(name)));
      await world.sleep(6_000);
      await stopAll();
      const records = ['a', 'b'].map((name) => ({ disk: world.disk(name), path: `/data/${name}/group.json` }));
      const contents = await Promise.all(records.map(({ disk, path }) => disk.readFile(path)));
      world.disk('c').wipe();
      await Promise.all(['a', 'b'].map(world.start));
      await Promise.all([call(world, 'a', 'replaceMember', 'c'), world.sleep(2_000).then(() => world.start('c'))]);
      await stopAll();
      // Release 0.2 neither creates nor updates records.
      await world.disk('c').remove('/data/c/group.json');
      for (const [at, { disk, path }] of records.entries()) await disk.writeFile(path, contents[at] as Any);
      const beforeUpgrade = world.disk('c').copy();

      for (const name of order) await world.start(name);
      expect(await startError(world, 'c')).toBeUndefined();
      await write(world, 3);
      await world.sleep(6_000);
      expect(await health(world, 'c')).toMatch(/^ok.*3 of 3/);
      await stopAll();
      world.disk('c').replace(beforeUpgrade);
      for (const name of ['a', 'c']) await world.start(name);
      expect(await startError(world, 'c')).toMatchObject(OUTDATED);
    }),
  );

  it('is not suspected after a kill during a start or a stop, or with a damaged record', () =>
    inGroup(async (world) => {
      world.disk('c').slow(3);
      let duration = 0;
      for (const step of sweep([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11])) {
        await write(world, 3 + step);
        const stopping = world.stop('c');
        await world.sleep(2 * step);
        world.kill('c', { powerLoss: step % 2 === 0 });
        await stopping;
        const begin = world.now;
        const starting = world.start('c');
        await (step === 0 ? starting : world.sleep(Math.max(0, duration - 3 * step)));
        duration ||= world.now - begin;
        world.kill('c', { powerLoss: step % 2 === 1 });
        await world.start('c');
        expect(await startError(world, 'c'), `step ${step}`).toBeUndefined();
      }
      await world.stop('c');
      await world.disk('c').writeFile('/data/c/group.json', '{"version":1,');
      await world.start('c');
      await world.restart('c');
      expect(await health(world, 'c')).toMatch(/^ok/);
    }));
});

describe('another machine', () => {
  const running = (version: string, options = {}) =>
    mainOf(subject, { processes, machine: { ...Versioned, version }, ...options });

  it('cannot found or join the group, but a declared upgrade rolls through it', () =>
    simulate(
      [...processes, 'd'],
      (process: Any) => running(process.name < 'c' ? 'old' : 'new')(process),
      async (world) => {
        await world.whenUp('c');
        expect(await startError(world, 'c')).toMatchObject(OTHER_MACHINE);
        await world.upgrade('c', running('old'));
        const receipt = await writeTwice(world, subject);
        await expect(call(world, 'a', 'addMember', 'd')).rejects.toMatchObject(OTHER_MACHINE);
        await world.upgrade('d', running('new', { storage: join }));
        expect(await startError(world, 'd')).toMatchObject(OTHER_MACHINE);

        for (const name of ['a', 'b']) await world.upgrade(name, running('new', { acceptMachine: true }));
        await world.restart('c');
        await world.sleep(2_000);
        expect(await health(world, 'c')).toMatch(/^degraded.*a runs new; b runs new; c runs old/);
        await world.upgrade('c', running('new', { acceptMachine: true }));
        await world.restart('d');
        expect(await holds(world, subject, receipt, 'd')).toBe(true);
        expect(await health(world, 'a')).toMatch(/^ok.*4 of 4/);
      },
    ));
});

describe('the health of a group', () => {
  const four = [...processes, 'd'];

  it('shows an unfinished replacement everywhere and after restarts, until it is abandoned', () =>
    inGroup(
      async (world) => {
        await world.stop('d');
        const replacing = world.call('b', async ({ system }) =>
          (await subject.attach(system, { name: NAME })).replaceMember('d', { timeout: 2_000 }),
        );
        await expect(replacing).rejects.toMatchObject({ kind: 'outcome-unknown' });
        for (const name of processes) world.kill(name, { powerLoss: true });
        await Promise.all(processes.map(world.start));
        await write(world, 3);
        for (const name of processes) expect(await health(world, name)).toMatch(/^degraded.*it lacks d/);
        await call(world, 'c', 'removeMember', 'd');
        await world.start('d');
        expect(await health(world, 'a')).toMatch(/^ok.*3 of 3/);
        expect(await health(world, 'd')).toMatch(/^degraded.*removed/);
        await call(world, 'a', 'removeMember', 'c');
        await write(world, 4);
        expect(await health(world, 'a')).toMatch(/^degraded.*cannot survive/);
      },
      four,
      mainOf(subject, { processes: four }),
    ));

  it('shows a follower that answers but does not store', () =>
    inGroup(async (world) => {
      expect(await health(world, 'c')).toMatch(/^ok/);
      world.disk('c').slow(60_000);
      await write(world, 3);
      for (const name of ['a', 'c']) expect(await health(world, name)).toMatch(/^degraded.*behind the group: c/);
      world.kill('c');
    }));

  it('shows an added member that has lost its store, until addMember refills it', () =>
    inGroup(async (world) => {
      await call(world, 'a', 'addMember', 'd');
      await world.stop('d');
      world.disk('d').wipe();
      await world.start('d');
      await world.sleep(500);
      expect(await health(world, 'd')).toMatch(/^not-ready/);
      await call(world, 'a', 'addMember', 'd');
      expect(await health(world, 'd')).toMatch(/^ok.*4 of 4/);
    }, four));
});
