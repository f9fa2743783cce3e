import { clientHost, listMember } from '@troupe/service-kit';
import * as pbft from 'troupe/pbft';
import { expect, it } from 'vitest';
import { onNodes } from '../services/fixtures/scenarios.ts';
import { holds, mainOf, simulate, startError, until, writeTwice } from '../services/fixtures/simulated.ts';
import { type Any, NAME, SUBJECTS, type Subject } from '../services/fixtures/subjects.ts';
import { allUp } from '../simulate.ts';

const subject = SUBJECTS['pbft'] as Subject;
const processes = ['a', 'b', 'c', 'd'];
const directory = '/data';

const stamp = { run: 'forged', count: Number.MAX_SAFE_INTEGER, position: 0 };

it.each([
  ['an older copy', { progress: processes.map((id) => [id, stamp]), isOlderCopy: true }, 'TROUPE_GROUP_STORE_OUTDATED'],
  ['a foreign store', { origin: 'forged' }, 'TROUPE_PBFT_FOREIGN_STORE'],
  ['another machine', { machine: 'forged' }, undefined],
])('a replica is not rejected because one process reports %s, under every name', async (_, lie, code) => {
  const start = async (system: Any): Promise<void> => {
    for (const self of processes) {
      const report: Any = { self, progress: [], intents: [], running: { base: 0, runs: [] }, ...lie };
      await listMember(clientHost(system), { protocol: 'pbft', group: NAME }, self as never, {
        report,
        receive: async () => {},
      });
    }
  };
  const liar = mainOf({ ...subject, start }, { processes });
  await simulate(processes, mainOf(subject, { processes }), async (world) => {
    const receipt = await writeTwice(world, subject);
    await allUp(world);
    await world.stop('b');
    world.disk('b').wipe();
    await world.start('b');
    await world.call('b', () => pbft.bootstrap({ directory, name: NAME, nodes: ['b'] }));
    await world.upgrade('d', liar);
    for (const name of ['b', 'a']) {
      await world.restart(name);
      await until(world, name, 'isReady');
      expect(await holds(world, subject, receipt, name)).toBe(true);
    }
    if (code === undefined) return;
    // Two processes are believed.
    await world.stop('b');
    await world.upgrade('c', liar);
    await world.start('b');
    expect(await startError(world, 'b')).toMatchObject({ code });
  });
});

it.each([
  ['in one process', ['b'], onNodes(subject)],
  ['in a cluster', processes, { processes }],
])('a store from a later bootstrap with the same keys is rejected %s', async (_, names, placement) => {
  const main = async (process: Any) => {
    const nodes = names.length === 1 ? processes : [process.name];
    await pbft.bootstrap({ directory, name: NAME, nodes }).catch((error) => expect(error.code).toMatch(/EXISTS/));
    return await mainOf(subject, { ...placement, storage: { directory } })(process);
  };
  await simulate(names, main, async (world) => {
    const run = async (): Promise<void> => {
      await writeTwice(world, subject, 'b');
      for (const name of names) await until(world, name, 'isHealthy');
      await Promise.all(names.map(world.stop));
    };
    await run();
    const first = names.map((name) => [name, world.disk(name).copy()] as const);
    for (const name of names) world.disk(name).wipe();
    await Promise.all(names.map(world.start));
    await run();
    const later = world.disk('b').copy('/data/b');
    for (const [name, copy] of first) world.disk(name).replace(copy);
    world.disk('b').replace(later);
    for (const name of [...names.filter((each) => each !== 'b'), 'b']) await world.start(name);
    expect(await startError(world, 'b')).toMatchObject({ code: 'TROUPE_PBFT_FOREIGN_STORE' });
  });
});

it('accepts a store that was bootstrapped and used during a rollback', () =>
  simulate(processes, mainOf(subject, { processes }), async (world) => {
    const receipt = await writeTwice(world, subject);
    await allUp(world);
    await world.stop('b');
    // With release 0.2, a bootstrapped store gets neither file.
    for (const file of ['group.json', 'origin']) await world.disk('b').remove(`${directory}/b/${file}`);
    await world.start('b');
    await world.restart('b');
    expect(await holds(world, subject, receipt, 'b')).toBe(true);
  }));
