import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as paxos from 'troupe/paxos';
import * as raft from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { RaftList1 } from '../replication/protocols.fixture.ts';
import { until } from '../until.ts';
import { Appender, List, Store } from './fixtures/machines.ts';

const nodes = { a: 'main', b: 'main', c: 'main' };
const inMemory = { machine: List, nodes, storage: 'memory' } as const;
const patiently = { timeout: 120_000 };
const quiet = { logLevel: 'fatal' } as const;
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'no error',
    (error: { code: string }) => error.code,
  );

describe('a Paxos group', () => {
  it('applies each command once while the threads of its leaders are killed', async () => {
    const folder = testDirectory();
    await using system = await createSystem({ nodes: 3, ...quiet });
    const storage = { directory: folder, create: true };
    await using handle = await paxos.start(system, { machine: List, nodes: ['n1', 'n2', 'n3'], storage });
    let count = 0;
    for (let round = 0; round < 2; round++) {
      await handle.propose({ number: count++ }, patiently);
      const leader = handle.leader as string;
      const writing = (async () => {
        for (let n = 0; n < 20; n++) await handle.propose({ number: count++ }, patiently);
      })();
      await system.kill(leader);
      await writing;
      await system.whenUp(leader);
    }
    expect(await handle.read('all', patiently)).toEqual(Array.from({ length: count }, (_, number) => ({ number })));
    await until(async () => {
      const slots = [...(await handle.status()).values()].map((status) =>
        status instanceof Error ? -1 : status.chosen,
      );
      return Math.min(...slots) === Math.max(...slots) && Math.min(...slots) > count;
    }, 'all members to catch up');
  });

  it('keeps its state on disk, starts without one lost store, and rejects two and other quorums', async () => {
    const folder = testDirectory();
    await using system = await createSystem(quiet);
    const options = { machine: List, nodes, storage: { directory: folder, create: true } };
    expect(await codeOf(paxos.start(system, { ...options, storage: { directory: folder } }))).toBe(
      'TROUPE_PAXOS_STORE_MISSING',
    );
    const items: unknown[] = [];
    for (let run = 0; run < 3; run++) {
      await using handle = await paxos.start(system, options);
      for (const item of ['text', '\ud800', { at: 2n ** 70n }, new Map([[1, Uint8Array.of(run)]]), -0])
        expect(await handle.propose(item, patiently)).toBe(items.push(item));
      expect(await handle.read('all', patiently)).toEqual(items);
    }
    expect(await codeOf(paxos.start(system, { ...options, phase2Quorum: 1 }))).toBe('TROUPE_PAXOS_FOREIGN_STORE');
    await rm(join(folder, 'b'), { recursive: true });
    for (let run = 0; run < 2; run++) {
      await using handle = await paxos.start(system, options);
      expect(await handle.propose('without b', patiently)).toBe(items.push('without b'));
      expect((await handle.status()).get('b' as never)).toMatchObject({ code: 'TROUPE_PAXOS_NOT_RUNNING' });
      expect([await system.whereis('List/b'), existsSync(join(folder, 'b'))]).toEqual([undefined, false]);
    }
    // The marker of an unfinished creation would get the stores deleted by a later start.
    const marker = join(folder, 'a.creating');
    await writeFile(marker, JSON.stringify({ version: 1, group: 'List', members: ['a', 'b', 'c'], origin: 'x' }));
    const reopening = { ...options, storage: { directory: folder } };
    expect(await codeOf(paxos.start(system, reopening))).toBe('TROUPE_PAXOS_STORE_MISSING');
    await rm(marker);
    await rm(join(folder, 'c'), { recursive: true });
    expect(await codeOf(paxos.start(system, options))).toBe('TROUPE_PAXOS_STORE_MISSING');
    expect(await system.whereis('List/a')).toBeUndefined();
  });

  it('starts without a store whose files were overwritten with zeros', async () => {
    const folder = testDirectory();
    await using system = await createSystem(quiet);
    const options = { machine: List, nodes, storage: { directory: folder, create: true } };
    {
      await using handle = await paxos.start(system, options);
      await handle.propose('kept', patiently);
    }
    await writeFile(join(folder, 'a', 'origin'), new Uint8Array(24));
    await writeFile(join(folder, 'a', 'data.mdb'), new Uint8Array(1 << 16));
    await using handle = await paxos.start(system, options);
    expect([handle.nodes, await handle.read('all', patiently)]).toEqual([['b', 'c'], ['kept']]);
  });

  it('has stores that Raft rejects without advising their removal', async () => {
    const folder = testDirectory();
    await using system = await createSystem(quiet);
    const options = { name: 'list', nodes, storage: { directory: folder, create: true } };
    await (await paxos.start(system, { ...options, machine: List })).close();
    await expect(raft.start(system, { ...options, machine: RaftList1 })).rejects.toThrow('other data (paxos). Keep it');
  });

  it('serves actors and a key-value API', async () => {
    await using system = await createSystem(quiet);
    expect(await codeOf(paxos.attach(system, { machine: List }))).toBe('TROUPE_PAXOS_NOT_RUNNING');
    await using _list = await paxos.start(system, inMemory);
    const appender = await system.spawn(Appender);
    expect([await appender.ask.append('a', patiently), await appender.ask.append('b', patiently)]).toEqual([1, 2]);
    await using handle = await paxos.start(system, { ...inMemory, machine: Store });
    using store = new paxos.KeyValueStore(handle);
    const after = await store.put('k', 0, patiently);
    await store.put('k', 1);
    expect((await store.watch({ after })[Symbol.asyncIterator]().next()).value).toMatchObject({ key: 'k', value: 1 });
    for (let n = 0; n < 10; n++) await store.put('k', n);
    expect(await codeOf(store.watch({ after })[Symbol.asyncIterator]().next())).toBe('TROUPE_PAXOS_COMPACTED');
    expect(await codeOf(store.put('k'.repeat(2_000), 1))).toBe('TROUPE_PAXOS_REFUSED');
  });

  it('rejects bad options, commands and queries', async () => {
    await using system = await createSystem(quiet);
    for (const [options, code] of [
      [{ phase1Quorum: 1, phase2Quorum: 2 }, 'TROUPE_CORE_OPTIONS'],
      [{ acceptors: ['z'] }, 'TROUPE_CORE_OPTIONS'],
      [{ machine: {} }, 'TROUPE_OPTION_INVALID'],
      [{ quorum: 2 }, 'TROUPE_OPTION_INVALID'],
    ] as const)
      expect(await codeOf(paxos.start(system, { ...inMemory, ...options } as never))).toBe(code);
    await using handle = await paxos.start(system, inMemory);
    expect(await codeOf(handle.propose(() => {}))).toBe('TROUPE_PAXOS_COMMAND_INVALID');
    expect(await codeOf(handle.propose('x'.repeat(1 << 17)))).toBe('TROUPE_PAXOS_COMMAND_INVALID');
    expect(await codeOf(handle.propose(1, { signal: AbortSignal.abort() }))).toBe('TROUPE_PAXOS_CANCELLED');
    expect(await codeOf(handle.read('throw', patiently))).toBe('TROUPE_PAXOS_MACHINE_FAILED');
    expect(await handle.read('all', patiently)).toEqual([]);
    expect(await codeOf(handle.propose('throw', patiently))).toBe('TROUPE_PAXOS_MACHINE_FAILED');
  });

  it('fails writes without a quorum, but still answers stale reads', async () => {
    await using system = await createSystem(quiet);
    await using handle = await paxos.start(system, { ...inMemory, acceptors: ['a', 'b'], proposers: ['a'] });
    await handle.propose('kept', patiently);
    await system.stop((await system.whereis('List/b')) as never);
    expect(await codeOf(handle.propose('lost', { timeout: 500 }))).toMatch(/OUTCOME_UNKNOWN|UNAVAILABLE/);
    await until(async () => ((await handle.status()).get('a' as never) as paxos.PaxosStatus).role !== 'leader');
    expect(await codeOf(handle.read('all', { timeout: 50 }))).toBe('TROUPE_PAXOS_UNAVAILABLE');
    expect(await handle.read('all', { consistency: 'stale', ...patiently })).toEqual(['kept']);
    let last: unknown;
    const queued = Array.from({ length: 65_537 }, () => handle.read('all').catch((error: unknown) => (last ??= error)));
    await handle.close();
    await Promise.all(queued);
    expect(last).toMatchObject({ code: 'TROUPE_PAXOS_OVERLOADED' });
    expect(await codeOf(handle.propose('late'))).toBe('TROUPE_PAXOS_CLOSED');
  });

  it('reports an unknown outcome for a command that was in flight when its wait ended', async () => {
    await using system = await createSystem(quiet);
    await using handle = await paxos.start(system, { ...inMemory, proposers: ['a'], acceptors: ['a', 'b'] });
    await handle.propose('first', patiently);
    await system.stop((await system.whereis('List/b')) as never);
    const controller = new AbortController();
    const proposing = codeOf(handle.propose('second', { signal: controller.signal }));
    await new Promise(setImmediate);
    controller.abort();
    expect(await proposing).toBe('TROUPE_PAXOS_OUTCOME_UNKNOWN');
  });
});
