import { createSystem, type System } from 'troupe';
import * as pbft from 'troupe/pbft';
import * as raft from 'troupe/raft';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Appender, List, RaftList, Store } from './fixtures/machines.ts';

const nodes = { a: 'main', b: 'main', c: 'main', d: 'main' };
const keys = pbft.generateKeys({ nodes: Object.keys(nodes) });
const options = { machine: List, nodes, keys, storage: 'memory' } as const;
const code = (name: string) => ({ code: name });

let system: System;
beforeEach(async () => {
  system = await createSystem({ logLevel: 'fatal' });
});
afterEach(() => system[Symbol.asyncDispose]());

async function stop(...replicas: string[]) {
  for (const replica of replicas) await system.stop((await system.whereis(`List/${replica}`)) as never);
}

describe('a PBFT handle', () => {
  it.each(['signed', 'mac'] as const)('applies commands once and in call order (%s)', async (authentication) => {
    await using handle = await pbft.start(system, { ...options, authentication });
    const values = Array.from({ length: 3_000 }, (_, at) => (at % 2 === 0 ? `é${at}` : { at: BigInt(at) }));
    const lengths = await Promise.all(values.map((append) => handle.propose({ append })));
    expect(lengths).toEqual(values.map((_, at) => at + 1));
    expect(await handle.read('all')).toEqual(values);
  });

  it('gives the same results as Raft for the same machine', async () => {
    await using byPbft = await pbft.start(system, options);
    await using byRaft = await raft.start(system, { machine: RaftList, nodes, storage: 'memory' });
    const commands = [{ append: new Map([[1, -0]]) }, 'list', { append: Number.NaN }, 'list'] as const;
    const [ours, theirs] = await Promise.all(
      [byPbft, byRaft].map((handle) => Promise.all(commands.map((command) => handle.propose(command)))),
    );
    expect(ours).toEqual([1, [new Map([[1, -0]])], 2, [new Map([[1, -0]]), Number.NaN]]);
    expect(theirs).toEqual(ours);
  });

  it('fails only the bad calls of a batch', async () => {
    await using handle = await pbft.start(system, options);
    const commands = [
      { append: 1 },
      'throw',
      'function',
      { append: new AbortController() },
      { append: 'x'.repeat(5_000) },
    ];
    const outcomes = await Promise.allSettled(
      [...commands, { append: 2 }].map((each) => handle.propose(each as never)),
    );
    expect(outcomes.map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code))).toEqual([
      1,
      'TROUPE_PBFT_MACHINE_FAILED',
      'TROUPE_PBFT_MACHINE_FAILED',
      'TROUPE_PBFT_NOT_PLAIN_DATA',
      'TROUPE_PBFT_REQUEST_TOO_LARGE',
      2,
    ]);
    await expect(handle.propose('throw')).rejects.toThrow('no such account');
    for (const command of ['throw', 'function'] as const)
      await expect(handle.propose(command)).rejects.toMatchObject({ kind: 'outcome-unknown' });
    await expect(handle.read(-1)).rejects.toMatchObject({ code: 'TROUPE_PBFT_MACHINE_FAILED', kind: 'failed' });
    await expect(handle.propose('list', { timeout: -1 })).rejects.toMatchObject(code('TROUPE_OPTION_INVALID'));
  });

  it('repeats the queries whose answers do not fit in one reply', { tags: 'full' }, async () => {
    await using handle = await pbft.start(system, options);
    const answers = await Promise.all([9 << 20, 9 << 20].map((bytes) => handle.read(bytes, { timeout: 120_000 })));
    expect(answers.map((answer) => (answer as Uint8Array).length)).toEqual([9 << 20, 9 << 20]);
    await expect(handle.read(17 << 20)).rejects.toMatchObject(code('TROUPE_PBFT_MACHINE_FAILED'));
  });

  it('continues under a new primary when the primary stops', async () => {
    await using handle = await pbft.start(system, options);
    await handle.propose({ append: 1 });
    const { leader } = handle;
    await stop(leader);
    expect(await handle.propose({ append: 2 }, { timeout: 120_000 })).toBe(2);
    expect((await handle.status()).get(leader)).toBeInstanceOf(Error);
    expect(handle.leader).not.toBe(leader);
  });

  it('tells sent commands from unsent calls when there is no quorum', async () => {
    await using handle = await pbft.start(system, options);
    await handle.propose({ append: 1 });
    await stop('c', 'd');
    for (let sent = 0; sent < 4; sent++)
      await expect(handle.propose('list', { timeout: 5 })).rejects.toMatchObject(code('TROUPE_PBFT_OUTCOME_UNKNOWN'));
    await expect(handle.propose('list', { timeout: 5 })).rejects.toMatchObject(code('TROUPE_PBFT_UNAVAILABLE'));
    await expect(handle.read('all', { timeout: 5 })).rejects.toMatchObject(code('TROUPE_PBFT_UNAVAILABLE'));
    const signal = AbortSignal.timeout(5);
    await expect(handle.propose('list', { signal })).rejects.toMatchObject(code('TROUPE_PBFT_CANCELLED'));
    const queued = Promise.allSettled(Array.from({ length: 65_537 }, () => handle.propose('list')));
    await handle.close();
    const codes = (await queued).map((each) => (each as PromiseRejectedResult).reason.code);
    expect([codes[0], codes.at(-1)]).toEqual(['TROUPE_PBFT_CLOSED', 'TROUPE_PBFT_OVERLOADED']);
    await expect(handle.read('all')).rejects.toMatchObject(code('TROUPE_PBFT_CLOSED'));
  });

  it('opens from an actor', async () => {
    await using handle = await pbft.start(system, options);
    const appender = await system.spawn(Appender, keys);
    expect([await appender.ask.append('a'), await appender.ask.append('b')]).toEqual([1, 2]);
    await system.stop(appender);
    expect(await handle.read('all')).toEqual(['a', 'b']);
  });

  it('accepts the consistency levels of Raft and Paxos', async () => {
    await using handle = await pbft.start(system, options);
    await handle.propose({ append: 1 });
    for (const consistency of ['linearizable', 'stale', 'read-index', 'lease'] as const)
      expect(await handle.read('all', { consistency })).toEqual([1]);
    await expect(handle.read('all', { consistency: 'any' as never })).rejects.toMatchObject(
      code('TROUPE_OPTION_INVALID'),
    );
  });

  it('runs the key-value store, with watches and leases', async () => {
    await using handle = await pbft.start(system, { ...options, machine: Store });
    using store = new pbft.KeyValueStore(handle);
    const after = await store.put('a', 1);
    const watching = store.watch({ prefix: 'b', after });
    // On a slow machine, the lease can end before the put.
    for (let milliseconds = 200; ; milliseconds *= 2) {
      const outcome = await store.put('b', 2, { lease: await store.grantLease(milliseconds) }).catch((error) => error);
      if (!(outcome instanceof Error)) break;
      expect(outcome).toMatchObject(code('TROUPE_PBFT_REFUSED'));
    }
    expect((await watching.next()).value).toMatchObject({ kind: 'put', key: 'b', value: 2 });
    expect((await watching.next()).value).toMatchObject({ kind: 'delete', key: 'b' });
    await watching.return();
    await expect(store.put('c', 1, { lease: 999 })).rejects.toMatchObject(code('TROUPE_PBFT_REFUSED'));
  });

  it('ends a watch whose changes are gone', async () => {
    await using handle = await pbft.start(system, { ...options, machine: Store });
    using store = new pbft.KeyValueStore(handle);
    for (let value = 0; value < 12; value++) await store.put('a', value);
    await expect(store.watch({ after: 1 }).next()).rejects.toMatchObject(code('TROUPE_PBFT_COMPACTED'));
  });
});

describe('starting and attaching', () => {
  const other = pbft.generateKeys({ nodes: Object.keys(nodes) });

  it.each([
    [{ nodes: { a: 'main', b: 'main', c: 'main' }, keys: undefined }, 'TROUPE_PBFT_TOO_FEW_REPLICAS'],
    [{ nodes: { a: 'main', b: 'main', c: 'main' } }, 'TROUPE_OPTION_INVALID'],
    [{ nodes: { ...nodes, e: 'main' } }, 'TROUPE_PBFT_KEYS_MISSING'],
    [{ nodes: { ...nodes, d: 'elsewhere' } }, 'TROUPE_NODE_UNKNOWN'],
    [{ client: 'stranger' }, 'TROUPE_PBFT_KEYS_MISSING'],
    [{ keys: { ...keys, privateKeys: other.privateKeys } }, 'TROUPE_PBFT_KEYS_FOREIGN'],
    [{ keys: 'keys/' }, 'TROUPE_PBFT_KEYS_INVALID'],
    [{ keys: undefined, storage: { directory: 'data' } }, 'TROUPE_PBFT_KEYS_MISSING'],
    [{ authentication: 'none' }, 'TROUPE_CORE_OPTIONS'],
    [{ machine: RaftList }, 'TROUPE_OPTION_INVALID'],
    [{ storage: null }, 'TROUPE_OPTION_INVALID'],
  ])('rejects bad options and leaves nothing running (%#)', async (wrong, expected) => {
    await expect(pbft.start(system, { ...options, ...wrong } as never)).rejects.toMatchObject(code(expected));
    expect(await system.whereis('List/a')).toBeUndefined();
  });

  it('rejects attaching to a group that does not run', async () => {
    await expect(pbft.attach(system, { machine: List, keys })).rejects.toMatchObject(code('TROUPE_PBFT_NOT_RUNNING'));
  });

  it.each([{ keys: other }, { keys, authentication: 'mac' as const }])(
    'rejects the commands of a handle with other credentials (%#)',
    async (credentials) => {
      await using handle = await pbft.start(system, options);
      await using stranger = await pbft.attach(system, { machine: List, ...credentials });
      await expect(stranger.propose({ append: 1 })).rejects.toMatchObject(code('TROUPE_PBFT_KEYS_FOREIGN'));
      expect(await handle.read('all')).toEqual([]);
    },
  );
});
