/** What `system.health` reports about every service. The shipped code runs in simulated processes. */
import { createSystem, type Health, type HealthPart } from 'troupe';
import { clusterStatus, nats } from 'troupe/nats';
import { describe, expect, it } from 'vitest';
import { all, forEachService, membersOf, onDisk, onNodes } from './fixtures/scenarios.ts';
import { healthOf, problemsOf, simulate, until, type World } from './fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from './fixtures/subjects.ts';

const CLUSTER = { servers: 'broker:4222', name: 'test' };
const { raft } = SUBJECTS as Record<'raft', Subject>;

/** Returns before the service has started, as a program that serves its probes first would. */
function mainOf(subject: Subject, placement: Any, nodes: Any = 'inline') {
  return async ({ name }: { readonly name: string }) => {
    const cluster = placement.processes && nats({ ...CLUSTER, process: name });
    const system = await createSystem({ cluster, nodes, logLevel: 'fatal' });
    const storage = onDisk(subject) ? { directory: '/data', create: true } : 'memory';
    const starting = subject.start(system, { name: NAME, storage, ...placement });
    starting.catch(() => {});
    return { system, starting };
  };
}

const write = (world: World, subject: Subject, number: number, options?: Any): Promise<number> =>
  world.call('a', async ({ system, starting }) => subject.write(await starting, number, options, system));

describe('in a cluster', () => {
  const isReplicated = ({ isUnplaced }: Subject): boolean => isUnplaced !== true;

  forEachService('lets processes start in order, each after the last is ready', isReplicated, async (subject, id) => {
    const processes = membersOf(subject);
    await simulate(processes, mainOf(subject, { processes }), async (world) => {
      for (const _start of ['first', 'after a full stop']) {
        for (const name of processes) world.kill(name);
        for (const name of processes) {
          await world.start(name);
          await until(world, name, 'isReady');
          // A probe may come late, so readiness must last.
          await world.sleep(1_000);
          const health = await until(world, name, 'isReady');
          if (name === 'a' && id !== 'dht') expect(health.isHealthy).toBe(false);
        }
        for (const name of processes) await until(world, name, 'isHealthy');
        await write(world, subject, 1);
      }
    });
  });

  it('reports a lost majority promptly, stays ready, and shows it in the status of the cluster', async () => {
    const processes = membersOf(raft);
    await simulate(processes, mainOf(raft, { processes }), async (world) => {
      const groupOf = (health: Health) => health.parts.find(({ type }) => type === 'group');
      const lacking = async () => (await world.call('a', () => clusterStatus(CLUSTER))).groupsWithoutMajority;
      const { group } = groupOf(await until(world, 'a', 'isHealthy')) as HealthPart;
      expect(group).toEqual({
        members: processes,
        available: processes,
        quorum: 2,
        hasMajority: true,
        leader: expect.stringMatching(/^[abc]$/),
        isClustered: true,
      });
      world.kill('c');
      await world.sleep(2_000);
      expect(groupOf(await healthOf(world, 'a'))).toMatchObject({ state: 'degraded', group: { hasMajority: true } });
      expect(await lacking()).toBeUndefined();

      world.pause('b', 8_000);
      const begin = world.now;
      const health = await healthOf(world, 'a');
      expect(world.now - begin).toBeLessThan(1_000);
      expect(health).toMatchObject({ isLive: true, isReady: true, isHealthy: false });
      expect(groupOf(health)).toMatchObject({
        reason: expect.stringContaining('no majority: 1 of 3'),
        group: { available: ['a'], hasMajority: false, leader: null },
      });
      expect(await lacking()).toEqual([
        { protocol: 'raft', name: NAME, members: processes, available: ['a'], quorum: 2 },
      ]);
    });
  });

  it('is not ready while a restarted member catches up', async () => {
    const processes = membersOf(raft);
    await simulate(processes, mainOf(raft, { processes }), async (world) => {
      await until(world, 'c', 'isHealthy');
      world.kill('c');
      // Commands of different turns get a log entry each.
      await world.call('a', async ({ starting }) => {
        const handle = await starting;
        do {
          const puts = [];
          for (let value = 0; value < 100; value++) {
            puts.push(handle.propose({ kind: 'put', key: 'k', value }));
            await new Promise((resolve) => handle.scheduler.soon(resolve));
          }
          await Promise.all(puts);
        } while ((await handle.status()).get('a').commitIndex < 1_100);
      });
      // The process finds the others while its store loads, and then needs a round trip for the entries.
      world.disk('c').slow(100);
      world.broker.slow('c', 20);
      await world.start('c');
      const reasons = new Set<string>();
      for (let health = await healthOf(world, 'c'); !health.isHealthy; health = await healthOf(world, 'c'))
        for (const { state, reason } of health.parts) if (state === 'not-ready') reasons.add(reason);
      expect([...reasons]).toContain('The member of this process is catching up with the group.');
    });
  });

  it('is not ready while any of its threads has lost the broker', async () => {
    await simulate(['a'], mainOf(raft, { processes: ['a'] }, 1), async (world) => {
      await until(world, 'a', 'isHealthy');
      world.broker.stop();
      await world.sleep(100);
      const health = await healthOf(world, 'a');
      expect(health).toMatchObject({ isLive: true, isReady: false });
      expect(problemsOf(health)).toMatchObject(['main', 'n1'].map((node) => ({ type: 'broker', node })));
      world.broker.start();
      await until(world, 'a', 'isHealthy');
    });
  });
});

describe('in one process', () => {
  forEachService('is listed until it closes, and reports a full disk', all, async (subject, id) => {
    await simulate(['a'], mainOf(subject, onNodes(subject)), async (world) => {
      await until(world, 'a', 'isHealthy');
      await write(world, subject, 1);
      const kind = id === 'own protocol' ? 'Register' : id.split(' ')[0];
      const keysOf = (status: Any): string[] => [...(status.members ?? status).keys()];
      const [listed, direct] = await world.call('a', async ({ system, starting }) => {
        const service = (await system.services()).find((each: Any) => each.kind === kind && each.name === NAME);
        return [await service.status(), await (await starting).status()];
      });
      expect(keysOf(listed)).toEqual(keysOf(direct));

      if (onDisk(subject)) {
        world.disk('a').fill();
        void write(world, subject, 2, { timeout: 2_000 }).catch(() => {});
        const problems = problemsOf(await until(world, 'a', 'isReady', false));
        expect(problems.map(({ reason }) => reason).join()).toMatch(/full|space/);
        await world.sleep(3_000);
        world.disk('a').free();
        // A process that is not ready gets no traffic.
        await until(world, 'a', 'isReady');
      }

      await world.call('a', async ({ starting }) => (await starting).close());
      expect(await world.call('a', ({ system }) => system.services())).toEqual([]);
      const { parts } = await until(world, 'a', 'isHealthy');
      expect(parts.filter(({ type }) => ['service', 'group', 'store'].includes(type))).toEqual([]);
    });
  });

  it('is not ready while a service starts', async () => {
    await simulate(['a'], mainOf(raft, onNodes(raft)), async (world) => {
      world.disk('a').slow(50);
      await world.whenUp('a');
      expect(problemsOf(await healthOf(world, 'a'))).toMatchObject([
        { type: 'service', name: NAME, state: 'not-ready' },
      ]);
      expect(await world.call('a', ({ system }) => system.services())).toEqual([]);
    });
  });
});
