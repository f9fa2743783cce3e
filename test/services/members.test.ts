/** What every service on Raft promises about member changes. The shipped code runs in simulated processes. */
import type { Disk } from '@troupe/actors';
import { AdminClient } from '@troupe/service-kit';
import { allowAdmin } from 'troupe/service';
import { describe, expect, it, vi } from 'vitest';
import { sweep } from '../repetitions.ts';
import { forEachService, onNodes } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, startError, use, type World, writeTwice } from './fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const ON_RAFT = ['raft', 'lock', 'saga', 'commit', 'transactions', 'entity'].map((id) => SUBJECTS[id]);
const onRaft = (subject: Subject): boolean => ON_RAFT.includes(subject);
const processes = ['a', 'b', 'c'];
const existing = { directory: '/data', create: false };

const voters = (world: World, name: string): Promise<string> =>
  use(world, name, async (handle) =>
    [...(await handle.listMembers())].map(([id, role]) => (role === 'voter' ? id : `(${id})`)).join(''),
  );

/** Shows that the members that are left have all data, and accept writes. */
async function expectToServe(world: World, subject: Subject, receipt: number, name: string): Promise<void> {
  expect(await holds(world, subject, receipt, name)).toBe(true);
  const next = await use(world, name, (handle, system) => subject.write(handle, 100, undefined, system));
  expect(await holds(world, subject, next, name)).toBe(true);
}

describe('in a cluster', () => {
  forEachService('replaces a lost member, grows and shrinks, from another process', onRaft, async (subject) => {
    await simulate([...processes, 'd', 'e'], mainOf(subject, { processes }), async (world) => {
      world.kill('e');
      const receipt = await writeTwice(world, subject);
      await Promise.all(['b', 'c', 'd'].map(world.whenUp));
      const change = (method: string, member: string, options?: object): Promise<Any> =>
        world.call('a', async ({ system }) => (await subject.attach(system, { name: NAME }))[method](member, options));
      world.kill('c');
      world.disk('c').wipe();
      await world.upgrade('c', mainOf(subject, { processes, storage: existing }));
      expect(await startError(world, 'c')).toMatchObject({ code: expect.stringMatching(/MISSING/) });
      await world.upgrade('c', mainOf(subject, { processes }));
      expect((await startError(world, 'c')).message).toMatch(/join: true.*handle\.replaceMember/);

      const replacing = change('replaceMember', 'c');
      await world.sleep(3_000);
      await world.upgrade('c', mainOf(subject, { processes, storage: existing }));
      expect(await startError(world, 'c')).toBeUndefined();
      await replacing;
      // d is running as a client, and e is down.
      await change('addMember', 'd');
      await expect(change('addMember', 'e', { timeout: 500 })).rejects.toMatchObject({ kind: 'outcome-unknown' });
      await Promise.all([change('addMember', 'e'), world.start('e')]);
      expect(await voters(world, 'e')).toBe('abcde');

      await change('removeMember', 'b');
      await expect(change('removeMember', 'b')).rejects.toMatchObject({ kind: 'invalid' });
      await change('removeMember', 'a');
      await world.stop('b');
      await world.stop('c');
      await Promise.all(['d', 'e'].map(world.restart));
      // Process a runs the participant of atomic commit.
      if (subject !== SUBJECTS['commit']) await world.stop('a');
      expect(await voters(world, 'd')).toBe('cde');
      await expectToServe(world, subject, receipt, 'd');
    });
  });

  forEachService('finishes a replacement with storage.join that was killed at any time', onRaft, async (subject) => {
    const main = mainOf(subject, { processes, storage: { directory: '/data', create: true, join: true } });
    await simulate(processes, main, async (world) => {
      const receipt = await writeTwice(world, subject);
      await Promise.all(processes.map(world.whenUp));
      world.disk('b').slow(3);
      let duration = 0;
      for (const step of sweep([0, 1, 2, 3, 4, 5, 6])) {
        world.kill('b');
        world.disk('b').wipe();
        const begin = world.now;
        const starting = world.start('b');
        await (step === 0 ? starting : world.sleep(Math.floor((step * duration) / 7)));
        duration ||= world.now - begin;
        world.kill('b', { powerLoss: step % 2 === 1 });
        await world.start('b');
        expect(await startError(world, 'b'), `killed at step ${step}`).toBeUndefined();
        expect(await voters(world, 'b'), `killed at step ${step}`).toBe('abc');
      }
      await world.stop('c');
      await expectToServe(world, subject, receipt, 'b');
    });
  });

  it('finishes a replacement after a power loss has left half of any file that it writes', async () => {
    const subject = SUBJECTS['raft'] as Subject;
    const main = mainOf(subject, { processes, storage: { directory: '/data', create: true, join: true } });
    await simulate(processes, main, async (world) => {
      const receipt = await writeTwice(world, subject);
      const disks = Object.getPrototypeOf(world.disk('b')) as Disk;
      const { writeFile } = disks;
      const torn = new Set<string>();
      let onTorn: (() => void) | undefined;
      using _spy = vi.spyOn(disks, 'writeFile').mockImplementation(async function (this: Disk, path, data, options) {
        const notify = onTorn;
        if (notify === undefined || !path.startsWith('/data/b/') || torn.has(path))
          return await writeFile.call(this, path, data, options);
        torn.add(path);
        await writeFile.call(this, path, data.slice(0, data.length >> 1), options);
        await this.syncDirectory('/data/b');
        notify();
        await new Promise(() => {});
      });
      for (let isTorn = true; isTorn;) {
        world.kill('b');
        world.disk('b').wipe();
        isTorn = false;
        onTorn = () => (isTorn = true);
        void world.start('b');
        while (!isTorn && world.status('b') !== 'up') await world.sleep(5);
        onTorn = undefined;
        world.kill('b', { powerLoss: true });
        await world.start('b');
        expect(await startError(world, 'b'), [...torn].at(-1)).toBeUndefined();
      }
      expect(torn.size).toBeGreaterThan(0);
      await world.stop('c');
      await expectToServe(world, subject, receipt, 'b');
    });
  });
});

describe.each(['threads', 'processes'])('a replacement on %s that is killed between its two stores', (kind) => {
  it('is finished by the next start, and a later loss is still rejected', async () => {
    const subject = SUBJECTS['raft'] as Subject;
    const isClustered = kind === 'processes';
    const main = mainOf(subject, isClustered ? { processes } : onNodes(subject));
    await simulate(isClustered ? processes : ['a'], main, async (world) => {
      const receipt = await writeTwice(world, subject);
      const disk = world.disk('a');
      disk.slow(10);
      world.call('a', ({ handle }) => handle.replaceMember('a')).catch(() => {});
      while (await disk.exists('/data/a'));
      world.kill('a');
      await world.start('a');
      expect(await startError(world, 'a')).toBeUndefined();
      expect(await voters(world, 'a')).toBe('abc');
      await expectToServe(world, subject, receipt, 'a');

      await world.stop('a');
      await disk.remove('/data/a');
      await world.start('a');
      expect(await startError(world, 'a')).toMatchObject({ code: 'TROUPE_RAFT_STORE_MISSING' });
    });
  });
});

describe('an administrator', () => {
  it('runs only the commands that a process allows, and downloads a backup of several pages', async () => {
    const subject = SUBJECTS['raft'] as Subject;
    await simulate([...processes, 'admin'], mainOf(subject, { processes }), async (world) => {
      const value = 'x'.repeat(700_000);
      await use(world, 'a', (handle) => handle.propose({ kind: 'put', key: 'large', value }));
      const admin = (run: (client: AdminClient) => Promise<unknown>) =>
        use(world, 'admin', async (_handle, system) => run(await AdminClient.connect(system)));
      const allow = (commands: Any) =>
        use(world, 'b', async (handle, system) => void (await allowAdmin(system, { services: [handle], commands })));
      const backUp = () => admin((client) => client.backup(NAME, '/backup'));
      const remove = () => admin((client) => client.members(NAME, 'removeMember', 'c', 10_000));
      const notAllowed = { code: 'TROUPE_ADMIN_NOT_ALLOWED' };
      await expect(backUp()).rejects.toMatchObject(notAllowed);
      await expect(allow(['everything'])).rejects.toMatchObject({ kind: 'invalid' });
      await allow(['backup']);
      await world.sleep(1_000);
      await expect(remove()).rejects.toMatchObject(notAllowed);
      expect(await backUp()).toBeGreaterThan(value.length);
      await allow(['members']);
      await world.sleep(1_000);
      expect([...((await remove()) as Map<string, string>).keys()]).toEqual(['a', 'b']);

      const storage = { directory: '/restored', restore: '/backup' };
      await world.upgrade('admin', mainOf(subject, { ...onNodes(subject), storage }));
      const { entry } = await use(
        world,
        'admin',
        (handle) => handle.read({ kind: 'get', key: 'large' }) as Promise<Any>,
      );
      expect(entry.value).toBe(value);
    });
  });
});

describe('on threads', () => {
  forEachService('replaces, adds and removes members, and keeps a replaced store', onRaft, async (subject, id) => {
    await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      const receipt = await writeTwice(world, subject);
      const call = (method: string, ...args: unknown[]) => world.call('a', ({ handle }) => handle[method](...args));
      const directory = id === 'commit' || id === 'transactions' ? '/data/log' : '/data';
      await expect(call('replaceMember', 'a', { node: 'n9' })).rejects.toMatchObject({ kind: 'invalid' });
      await call('replaceMember', 'a');
      expect(await world.disk('a').list(`${directory}/.replaced`)).toEqual([expect.stringMatching(/^a-/)]);
      await call('addMember', 'd', { node: 'main' });
      await call('removeMember', 'b');

      await world.stop('a');
      await world.disk('a').remove(`${directory}/c`);
      const members = onNodes(subject, ['main'], ['a', 'c', 'd']);
      await world.upgrade('a', mainOf(subject, { ...members, storage: existing }));
      expect((await startError(world, 'a')).message).toContain('join: true');
      await world.upgrade('a', mainOf(subject, { ...members, storage: { ...existing, join: true } }));
      expect(await voters(world, 'a')).toBe('acd');
      await expectToServe(world, subject, receipt, 'a');
    });
  });

  forEachService(
    'rejects member changes of a store that is not replicated',
    ({ isUnplaced }) => isUnplaced === true,
    async (subject) => {
      await simulate(['a'], mainOf(subject, {}), async (world) => {
        const adding = use(world, 'a', (handle) => handle.addMember('b'));
        await expect(adding).rejects.toMatchObject({ code: 'TROUPE_SERVICE_UNSUPPORTED', kind: 'invalid' });
      });
    },
  );
});
