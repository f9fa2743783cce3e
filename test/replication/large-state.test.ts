/** A state that is large enough to be kept as shared pages, and to be stored in several chunks. */

import { deriveKeys } from '@troupe/pbft/internal';
import { clientHost, writeBackup } from '@troupe/service-kit';
import { createSystem, type SystemSnapshot } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { sweep } from '../repetitions.ts';
import { mainOf, simulate, use, type World } from '../services/fixtures/simulated.ts';
import type { Any, Subject } from '../services/fixtures/subjects.ts';
import { allUp } from '../simulate.ts';
import { PaxosLarge, PbftLarge, RaftLarge } from './large-state.fixture.ts';

const THREE = ['a', 'b', 'c'];
const FOUR = [...THREE, 'd'];
const VALUES = Array.from({ length: 66 }, (_, key) => `${key + 100} `.repeat(18_000));
const LIMITS = { timeout: 60_000 };

async function fill(handle: Any): Promise<void> {
  for (const [key, value] of VALUES.entries()) await handle.propose({ kind: 'put', key: `${key}`, value }, LIMITS);
}

async function wrongKeys(handle: Any): Promise<number[]> {
  const wrong: number[] = [];
  for (const [key, value] of VALUES.entries())
    if ((await handle.read({ kind: 'get', key: `${key}` }, LIMITS)).entry?.value !== value) wrong.push(key);
  return wrong;
}

/** Returns the bytes that were read. Near the end, four other backups make the member drop this one's copy. */
async function backUpWithLoss(handle: Any, system: Any): Promise<number> {
  let copied = 0;
  async function* chunks(): AsyncGenerator<Uint8Array, void> {
    let others = 4;
    for await (const chunk of handle.backupChunks({ onProgress: ({ bytes }: Any) => (copied = bytes) })) {
      yield chunk;
      for (; copied > 2 ** 22 && others > 0; others--) {
        const other = handle.backupChunks({});
        await other.next();
        await other.next();
      }
    }
  }
  await writeBackup(clientHost(system), '/backup', chunks());
  return copied;
}

const PROTOCOLS = [
  { id: 'raft', start: raft.start, position: 'lastApplied', options: { machine: RaftLarge, processes: THREE } },
  { id: 'paxos', start: paxos.start, position: 'chosen', options: { machine: PaxosLarge, processes: THREE } },
  {
    id: 'pbft',
    start: pbft.start,
    position: 'lastExecuted',
    options: { machine: PbftLarge, processes: FOUR, keys: pbft.generateKeys({ nodes: FOUR }) },
  },
];

describe.each(sweep(PROTOCOLS))('$id with a large state', ({ start, position, options }) => {
  const { processes } = options;
  const main = (more = {}) => mainOf({ start } as unknown as Subject, { ...options, ...more });
  const startAll = (world: World, more = {}) => Promise.all(processes.map((name) => world.upgrade(name, main(more))));
  const isLevel = async (handle: Any) =>
    new Set([...(await handle.status()).values()].map((status) => status[position])).size === 1;

  it('reopens, refills a member, repeats a backup that lost its copy, and restores it', {
    timeout: 120_000,
  }, async () => {
    await simulate(processes, main(), async (world) => {
      await allUp(world);
      world.kill('c');
      await use(world, 'a', fill);
      await world.sleep(1_000);
      // The others serve the snapshot that they have read from their disks.
      await startAll(world);
      await use(world, 'c', (handle) => handle.propose({ kind: 'pass-time' }, LIMITS));
      while (!(await use(world, 'c', isLevel))) await world.sleep(500);
      const { leader } = await use(world, 'c', async (handle) => ({ leader: handle.leader }));
      // In Raft and PBFT, the backup then depends on the state of the refilled member.
      world.kill(leader === 'a' ? 'b' : 'a');
      const copied = await use(world, 'c', backUpWithLoss);
      const file = (await world.disk('c').readFile('/backup')) as Uint8Array;
      expect(copied).toBeGreaterThan(1.5 * file.length);
      for (const name of processes) {
        world.kill(name);
        await world.disk(name).writeFile('/copy', file);
      }
      const newKeys = 'keys' in options && { keys: deriveKeys({ nodes: processes }, 'restored') };
      await startAll(world, { ...newKeys, storage: { directory: '/restored', restore: '/copy' } });
      expect(await use(world, 'c', wrongKeys)).toEqual([]);
    });
  });
});

it('raft in memory keeps a large log snapshot in a system snapshot, and sends it to a new member', async () => {
  let restore: SystemSnapshot | undefined;
  const main = async () => {
    const system = await createSystem({
      nodes: ['n1'],
      logLevel: 'fatal',
      ...(restore && { restore }),
    });
    const options = { machine: RaftLarge, nodes: ['main'], storage: 'memory' } as const;
    return { system, handle: await raft.start(system, options) };
  };
  await simulate(['a'], main, async (world) => {
    await use(world, 'a', fill);
    restore = await use<SystemSnapshot>(world, 'a', (_, system) => system.snapshot({ whenIdle: true }));
    world.kill('a');
    await world.start('a');
    await use(world, 'a', (handle) => handle.addMember('n1'));
    await use(world, 'a', (handle) => handle.removeMember('main'));
    expect(await use(world, 'a', wrongKeys)).toEqual([]);
  });
});
