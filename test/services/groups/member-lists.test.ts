/** A list of processes that differs from the stored group either works or is reported. */
import * as paxos from 'troupe/paxos';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../../matrix.ts';
import { List } from '../../paxos/fixtures/machines.ts';
import { Store } from './fixtures/machines.ts';
import { outcomeOf, simulate, type World } from './fixtures/simulated.ts';

sampleMatrix();

const storage = { directory: 'data', create: true };
const put = { kind: 'put', key: 'k', value: 1 } as const;

/** Starts Raft in a process with a list such as 'abc', and then calls `use`. */
const startIn = (world: World, name: string, list: string, use?: (handle: raft.KeyValueHandle) => Promise<unknown>) =>
  outcomeOf(
    world.call(name, async (system) => {
      const handle = await raft.start(system, { machine: Store, processes: [...list], storage });
      await use?.(handle);
    }),
  );

const found = (world: World, list: string) => Promise.all([...list].map((name) => startIn(world, name, list)));

describe('Raft across processes', () => {
  it('warns of a listed process that has not joined yet', async () => {
    const log = await simulate(['a', 'b'], async (world) => {
      await found(world, 'a');
      await world.restart('a');
      expect(await startIn(world, 'a', 'ab', (handle) => handle.propose(put))).toBe('ok');
      expect(await startIn(world, 'b', 'a', (handle) => handle.join('b'))).toBe('ok');
    });
    expect(log).toContain('not known to be members');
  });

  it('accepts a member that joined while this process was down, and one that has since been removed', () =>
    simulate(['a', 'b', 'c', 'd'], async (world) => {
      await found(world, 'abc');
      await world.stop('a');
      expect(await startIn(world, 'd', 'abc', (handle) => handle.join('d'))).toBe('ok');
      await world.start('a');
      const removeAndCompact = async (handle: raft.KeyValueHandle) => {
        await handle.remove('d');
        await handle.takeSnapshot('b');
      };
      expect(await startIn(world, 'a', 'abcd', removeAndCompact)).toBe('ok');
      await world.restart('b');
      expect(await startIn(world, 'b', 'abcd')).toBe('ok');
    }).then((log) => expect(log).not.toContain('not known to be members')));

  it('starts a member that joined, although the founding list lacks it', () =>
    simulate(['a', 'b'], async (world) => {
      await found(world, 'a');
      expect(await startIn(world, 'b', 'a', (handle) => handle.join('b'))).toBe('ok');
      for (const name of 'ab') await world.restart(name);
      expect(await startIn(world, 'a', 'a')).toBe('ok');
      // Two voters commit only together.
      expect(await startIn(world, 'b', 'a', (handle) => handle.propose(put))).toBe('ok');
    }));
});

describe.each([
  ['Raft', raft.start, Store],
  ['Paxos', paxos.start as never, List as never],
])('%s', (_, start, machine) => {
  it('warns an unlisted process that holds the store of a member which does not run', () =>
    simulate(['a', 'renamed'], async (world) => {
      const options = { machine, processes: ['a'], storage };
      // Creates a store of the member a on the other process's disk.
      await world.call('renamed', async (system) => {
        await (await start(system, { machine, nodes: { a: 'main' }, storage })).close();
      });
      expect(await outcomeOf(world.call('renamed', (system) => start(system, options)))).toBe('ok');
    }).then((log) => expect(log).toContain("If this process was renamed, start it as 'a' again")));
});

it('Paxos rejects a longer list, and warns of a list without a process that holds its own store', () =>
  simulate(['a'], async (world) => {
    const startWith = (processes: string[]) =>
      outcomeOf(world.call('a', (system) => paxos.start(system, { machine: List, processes, storage })));
    expect(await startWith(['a'])).toBe('ok');
    await world.restart('a');
    expect(await startWith(['a', 'b', 'c'])).toBe('TROUPE_PAXOS_FOREIGN_STORE');
    expect(await startWith(['b', 'c'])).toBe('ok');
  }).then((log) => expect(log).toContain("Add this process to 'processes'")));
