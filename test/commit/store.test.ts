import { createSystem } from 'troupe';
import * as transactions from 'troupe/transactions';
import { describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Client } from './fixtures/participants.ts';

const inline = { nodes: ['main'], storage: 'memory' } as const;
const patiently = { timeout: 120_000 };
const quiet = { logLevel: 'fatal' } as const;

describe('a transactional store', () => {
  it('reads its own writes, copies values, and writes nothing if the function throws', async () => {
    await using system = await createSystem(quiet);
    await using store = await transactions.start(system, inline);
    const value = { items: [1] };
    await store.transaction(async (tx) => {
      tx.put('a', value);
      value.items.push(2);
      (await tx.get<typeof value>('a'))?.items.push(3);
      tx.put('b', null);
      tx.put('c', 1);
      tx.delete('c');
      expect(await tx.get('c')).toBeUndefined();
    }, patiently);
    const failing = store.transaction((tx) => {
      tx.delete('a');
      throw new RangeError('insufficient funds');
    });
    await expect(failing).rejects.toThrow(RangeError);
    expect(await Promise.all(['a', 'b', 'c'].map((key) => store.get(key)))).toEqual([{ items: [1] }, null, undefined]);
  });

  it('retries a function that threw on stale reads, and gives up on endless conflicts', async () => {
    await using system = await createSystem(quiet);
    await using store = await transactions.start(system, inline);
    const seen = await store.transaction(async (tx) => {
      const found = await tx.get('a');
      if (found !== undefined) return found;
      await store.put('a', 1, patiently);
      throw new Error('missing');
    }, patiently);
    expect(seen).toBe(1);
    const doomed = store.transaction(
      async (tx) => {
        tx.put('b', await tx.get('a'));
        await store.put('a', 2, patiently);
      },
      { timeout: 500 },
    );
    await expect(doomed).rejects.toMatchObject({ code: 'TROUPE_COMMIT_CONFLICT' });
    expect(await store.get('b')).toBeUndefined();
  });

  it('gives up a function that does not finish, which can then no longer write', async () => {
    await using system = await createSystem(quiet);
    await using store = await transactions.start(system, inline);
    const controller = new AbortController();
    const given: transactions.Transaction[] = [];
    const hang = (tx: transactions.Transaction): Promise<never> => {
      given.push(tx);
      tx.put('a', 1);
      return new Promise(() => {});
    };
    const cancelled = store.transaction(hang, { signal: controller.signal });
    controller.abort();
    const code = 'TROUPE_COMMIT_ABORTED';
    await expect(cancelled).rejects.toMatchObject({ code, kind: 'cancelled' });
    await expect(store.transaction(hang, { timeout: 1 })).rejects.toMatchObject({ code, kind: 'timeout' });
    expect(given).toHaveLength(2);
    for (const tx of given) expect(() => tx.put('a', 2)).toThrow(/has ended/);
    expect(await store.get('a', patiently)).toBeUndefined();
  });

  it('serves actors, and rejects bad keys, values and late calls', async () => {
    await using system = await createSystem(quiet);
    await using store = await transactions.start(system, inline);
    const clients = await Promise.all([1, 2, 3].map(() => system.spawn(Client)));
    await Promise.all(clients.map((client) => client.ask.increment('n', patiently)));
    expect(await store.get('n')).toBe(3);
    for (const [key, value] of [
      [1, 1],
      ['k'.repeat(2_000), 1],
      ['k', undefined],
      ['k', new WeakSet()],
      ['k', 'v'.repeat(1 << 21)],
    ])
      await expect(store.put(key as string, value)).rejects.toMatchObject({ code: 'TROUPE_COMMIT_VALUE_INVALID' });
    const escaped = await store.transaction((tx) => tx);
    expect(() => escaped.put('k', 1)).toThrow(expect.objectContaining({ code: 'TROUPE_COMMIT_CLOSED' }));
    await expect(transactions.attach(system, { groups: 2 })).rejects.toMatchObject({
      code: 'TROUPE_RAFT_MEMBER_UNKNOWN',
    });
  });

  it('keeps its data on disk, and rejects another number of groups', async () => {
    const folder = testDirectory();
    await using system = await createSystem(quiet);
    const options = { ...inline, storage: { directory: folder } };
    {
      await using store = await transactions.start(system, options);
      await store.put('kept', 1, patiently);
    }
    await expect(transactions.start(system, { ...options, groups: 4 })).rejects.toMatchObject({
      code: 'TROUPE_COMMIT_FOREIGN_STORE',
    });
    await using store = await transactions.start(system, options);
    expect(await store.get('kept', patiently)).toBe(1);
  });
});
