/** A join or a bootstrap loses power after each step in turn, and is then repeated. */
import type { System } from 'troupe';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../../matrix.ts';
import { Ledger, Other } from './fixtures/machines.ts';
import { outcomeOf, simulate, type World } from './fixtures/simulated.ts';

sampleMatrix();

const put = { kind: 'put', key: 'k', value: 1 } as const;

/** Cuts the power `ticks` after `work` began, and restarts the process. Returns whether the work had finished. */
async function interrupt(world: World, name: string, ticks: number, work: (system: System) => Promise<unknown>) {
  const outcome = outcomeOf(world.call(name, work));
  await world.sleep(ticks);
  world.kill(name, { powerLoss: ticks % 2 === 0 });
  await world.start(name);
  return (await outcome) === 'ok';
}

it('a join that was killed can be repeated', { timeout: 120_000 }, async () => {
  const storage = { directory: 'data', create: true };
  const open = (system: System) => raft.start(system, { machine: Other, nodes: { a: 'main' }, storage });
  const join = (handle: raft.KeyValueHandle) => handle.join('b', { node: 'main' });
  const seen = new Set<string>();
  for (let ticks = 0, isDone = false; !isDone; ticks += 5)
    await simulate(['a'], async (world) => {
      const first = await world.call('a', open);
      await world.call('a', () => first.propose(put));
      isDone = await interrupt(world, 'a', ticks, () => join(first));
      if (isDone) return;
      const isMarked = await world.disk('a').exists('data/b/joining');
      const voters = await world.call('a', async (system) => {
        const handle = await open(system);
        const before = ((await handle.status()).get('a' as never) as raft.RaftStatus).configuration;
        seen.add(before.voters.length === 2 ? 'voter' : before.learners.length === 1 ? 'learner' : 'none');
        // Only the reply was lost.
        if (before.voters.length === 2 && !isMarked) return before.voters;
        const { voters } = await join(handle);
        await handle.propose(put);
        return voters;
      });
      expect(voters, `after ${ticks} ticks`).toEqual(['a', 'b']);
    });
  expect([...seen]).toEqual(expect.arrayContaining(['none', 'learner']));
});

it('a join that timed out as a learner has an unknown outcome, and can be repeated', () =>
  simulate(['a', 'b'], async (world) => {
    const options = { machine: Other, processes: ['a'], storage: 'memory' } as const;
    await world.call('a', async (system) => (await raft.start(system, options)).propose(put));
    const [failure, voters] = await world.call('b', async (system) => {
      const handle = await raft.start(system, options);
      const stop = new AbortController();
      handle.watch(({ indication }) => {
        if (indication.kind === 'configuration-changed' && indication.configuration.learners.length > 0) stop.abort();
      });
      const failure = await handle.join('b', { signal: stop.signal }).catch((error) => error.kind);
      return [failure, (await handle.join('b')).voters];
    });
    expect([failure, voters]).toEqual(['outcome-unknown', ['a', 'b']]);
  }));

const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
const storage = { directory: 'data' };
const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });

describe.each([
  ['Raft', raft.bootstrap, (system: System) => raft.start(system, { machine: Other, name: 'g', nodes, storage })],
  [
    'PBFT',
    pbft.bootstrap,
    (system: System) => pbft.start(system, { machine: Ledger, name: 'g', nodes, storage, keys }),
  ],
])('a bootstrap of %s', (protocol, bootstrap, start) => {
  const create = () => bootstrap({ name: 'g', nodes: Object.keys(nodes), directory: 'data' });
  const write = async (system: System) => {
    await using handle = await start(system);
    return await handle.propose(put);
  };
  const marker = 'data/a.bootstrapping';

  it('that was killed can be repeated', { timeout: 120_000 }, async () => {
    let resumed = 0;
    for (let ticks = 0, isDone = false; !isDone; ticks += 3)
      await simulate(['a'], async (world) => {
        isDone = await interrupt(world, 'a', ticks, create);
        const disk = world.disk('a');
        const [isMarked, hasStore] = [await disk.exists(marker), await disk.exists('data/a')];
        if (isMarked && hasStore) resumed++;
        if (isMarked || !hasStore) await world.call('a', create);
        expect(await world.call('a', write)).toMatchObject({ revision: 1 });
      });
    expect(resumed).toBeGreaterThan(0);
  });

  it('never deletes stores that have run, even if its marker is left', () =>
    simulate(['a'], async (world) => {
      await world.call('a', create);
      const text = `${JSON.stringify({ version: 1, group: 'g', members: Object.keys(nodes) })}\n`;
      await world.disk('a').writeFile(marker, text);
      // The marker is valid: stores that have not run are created again.
      await world.call('a', create);
      await world.disk('a').writeFile(marker, text);
      await world.call('a', write);
      expect(await outcomeOf(world.call('a', create))).toBe(`TROUPE_${protocol.toUpperCase()}_STORE_EXISTS`);
      expect(await world.call('a', write)).toMatchObject({ revision: 2 });
    }));
});

describe('raft.restore', () => {
  const marker = 'data/a.bootstrapping';
  const restore = () => raft.restore('backup', { name: 'g', nodes: Object.keys(nodes), directory: 'data' });
  const backUp = async (system: System) => {
    await using handle = await raft.start(system, { machine: Other, name: 'old', nodes, storage: 'memory' });
    await handle.propose({ ...put, value: 'restored' });
    await handle.backup('backup');
  };
  /** Writes a new value, and returns the one before it. */
  const swap = async (system: System) => {
    await using handle = await raft.start(system, { machine: Other, name: 'g', nodes, storage });
    const before = await handle.read({ kind: 'get', key: put.key });
    await handle.propose({ ...put, value: 'written' });
    return before;
  };

  it('that was killed can be repeated', { timeout: 120_000 }, async () => {
    let resumed = 0;
    for (let ticks = 0, isDone = false; !isDone; ticks += 3)
      await simulate(['a'], async (world) => {
        await world.call('a', backUp);
        isDone = await interrupt(world, 'a', ticks, restore);
        const disk = world.disk('a');
        const [isMarked, hasStore] = [await disk.exists(marker), await disk.exists('data/a')];
        if (isMarked && hasStore) resumed++;
        if (isMarked || !hasStore) await world.call('a', restore);
        expect(await world.call('a', swap)).toMatchObject({ entry: { value: 'restored' } });
      });
    expect(resumed).toBeGreaterThan(0);
  });

  it('never deletes stores that have run, even if its marker is left', () =>
    simulate(['a'], async (world) => {
      const text = `${JSON.stringify({ version: 1, group: 'g', members: Object.keys(nodes) })}\n`;
      await world.call('a', backUp);
      await world.call('a', restore);
      await world.disk('a').writeFile(marker, text);
      await world.call('a', restore);
      await world.disk('a').writeFile(marker, text);
      await world.call('a', swap);
      expect(await outcomeOf(world.call('a', restore))).toBe('TROUPE_RAFT_STORE_EXISTS');
      expect(await world.call('a', swap)).toMatchObject({ entry: { value: 'written' } });
    }));
});

it('stores that ran with create: false are kept, although the marker of their creation was left', () =>
  simulate(['a'], async (world) => {
    const write = (create: boolean) =>
      world.call('a', async (system) => {
        await using handle = await raft.start(system, { machine: Other, nodes, storage: { ...storage, create } });
        return await handle.propose(put);
      });
    await write(true);
    const creation = { version: 1, group: Other.name, members: Object.keys(nodes), origin: 'o' };
    await world.disk('a').writeFile('data/a.creating', JSON.stringify(creation));
    expect([await write(false), await write(true)]).toMatchObject([{ revision: 2 }, { revision: 3 }]);
  }));
