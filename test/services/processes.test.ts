/** What every service promises when processes die and return. The shipped code runs in simulated processes. */
import { describe, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { forEachService, membersOf, onDisk, onNodes, replicatedOnDisk } from './fixtures/scenarios.ts';
import { holds, mainOf, simulate, startError, use, writeTwice } from './fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

describe('in one process', () => {
  forEachService('finishes a first start that was killed at any time', onDisk, async (subject) => {
    const main = mainOf(subject, onNodes(subject));
    let duration = 0;
    await simulate(['a'], main, async (world) => {
      world.disk('a').slow(2);
      await world.whenUp('a');
      duration = world.now;
    });
    expect(duration).toBeGreaterThan(4);
    const step = Math.max(1, Math.floor(duration / 12));
    const times = Array.from({ length: Math.ceil(duration / step) }, (_, index) => 1 + index * step);
    for (const [index, at] of sweep(times).entries())
      await simulate(
        ['a'],
        main,
        async (world) => {
          world.disk('a').slow(2);
          await world.sleep(at);
          world.kill('a', { powerLoss: index % 3 === 1 });
          await world.start('a');
          const receipt = await writeTwice(world, subject);
          world.kill('a', { powerLoss: true });
          await world.start('a');
          expect(await holds(world, subject, receipt), `killed at ${at} ms`).toBe(true);
        },
        at,
      );
  });

  forEachService('keeps every acknowledged write through SIGTERM under load', onDisk, async (subject) => {
    await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      let receipt = await writeTwice(world, subject);
      const writing = (async () => {
        for (let number = 3; ; number++)
          receipt = await world.call('a', ({ handle, system }) => subject.write(handle, number, undefined, system));
      })().catch(() => {});
      await world.sleep(50);
      await Promise.all([world.stop('a'), writing]);
      await world.start('a');
      expect(await holds(world, subject, receipt)).toBe(true);
    });
  });
});

describe('locks', () => {
  it('do not report a request as having no effect if SIGTERM leaves it granted', async () => {
    const subject = SUBJECTS['lock'] as Subject;
    await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      await writeTwice(world, subject);
      const kinds = new Map<string, string>();
      const locking = world.call('a', async ({ handle }) => {
        for (let key = 0; kinds.size === 0; key++)
          await handle
            .lock(`held-${key}`, { ttl: 600_000 })
            .catch((error: Any) => kinds.set(`held-${key}`, error.kind));
      });
      await world.sleep(20);
      await Promise.all([world.stop('a'), locking.catch(() => {})]);
      await world.start('a');
      expect([...kinds.values()]).toEqual(['outcome-unknown']);
    });
  });
});

describe('in a cluster', () => {
  forEachService('returns one process at a time after a full stop', replicatedOnDisk, async (subject) => {
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      const receipt = await writeTwice(world, subject);
      await Promise.all(processes.map((name) => world.whenUp(name).then(() => world.stop(name))));
      for (const name of processes) {
        await world.start(name);
        expect(await startError(world, name)).toBeUndefined();
        await world.sleep(name === 'a' ? 70_000 : 1_000);
      }
      expect(await holds(world, subject, receipt)).toBe(true);
    });
  });

  forEachService('rejects or refills a process that returns with an empty disk', replicatedOnDisk, async (subject) => {
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      const receipt = await writeTwice(world, subject);
      await world.whenUp('b').then(() => world.stop('b'));
      world.disk('b').wipe();
      await world.start('b');
      if (subject.lostMember === 'refilled') expect(await holds(world, subject, receipt, 'b')).toBe(true);
      else expect(await startError(world, 'b')).toMatchObject({ code: expect.stringMatching(/MISSING|LOST|FOREIGN/) });
      expect(await holds(world, subject, receipt)).toBe(true);
    });
  });

  forEachService(
    'in memory, serves a process that is not listed, and rejects another list',
    (subject) => !onDisk(subject),
    async (subject) => {
      const placement = { processes: membersOf(subject), storage: 'memory' };
      await simulate([...placement.processes, 'joiner'], mainOf(subject, placement), async (world) => {
        await Promise.all(world.processes.map(world.whenUp));
        const receipt = await writeTwice(world, subject, 'joiner');
        await world.restart('b');
        expect(await holds(world, subject, receipt, 'b')).toBe(true);
        await world.upgrade('c', mainOf(subject, { ...placement, processes: ['c'] }));
        expect(await startError(world, 'c')).toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
      });
    },
  );

  const runsAlone = (subject: Subject): boolean => replicatedOnDisk(subject) && subject.members === undefined;

  forEachService('rejects a renamed process, and never starts empty with a longer list', runsAlone, async (subject) => {
    const main = mainOf(subject, { processes: ['a'] });
    await simulate(['a'], main, async (world) => {
      const receipt = await writeTwice(world, subject);
      await world.upgrade('a', mainOf(subject, { processes: ['z'] }, 'z'));
      expect(await startError(world, 'a')).toMatchObject({ kind: 'invalid' });
      await world.upgrade('a', mainOf(subject, { processes: ['a', 'b', 'c'] }));
      // Only a service whose members are fixed rejects the list.
      const error = await startError(world, 'a');
      if (error === undefined) expect(await holds(world, subject, receipt)).toBe(true);
      else expect(error).toMatchObject({ kind: 'invalid' });
      await world.upgrade('a', main);
      expect(await holds(world, subject, receipt)).toBe(true);
    });
  });

  forEachService(
    'rejects a remote client that names another definition',
    (subject) => replicatedOnDisk(subject) && subject.attachOther !== undefined,
    async (subject) => {
      const processes = membersOf(subject);
      await simulate([...processes, 'client'], mainOf(subject, { processes }), async (world) => {
        const receipt = await writeTwice(world, subject);
        expect(await holds(world, subject, receipt, 'client')).toBe(true);
        const attaching = use(
          world,
          'client',
          async (_handle, system) => await subject.attachOther?.(system, { name: NAME }),
        );
        await expect(attaching).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
      });
    },
  );
});
