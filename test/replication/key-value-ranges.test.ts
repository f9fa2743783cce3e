/** Ranges of several pages, long histories and kept results of the key-value store. */
import { createSystem } from 'troupe';
import { describe, expect, it } from 'vitest';
import { sampleMatrix } from '../matrix.ts';
import { storeOn } from './key-value-ranges.fixture.ts';

sampleMatrix();

const PATIENT = { timeout: 60_000 };
const inline = () => createSystem({ nodes: 'inline', handleSigterm: false, logLevel: 'error' });
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, index) => `k/${index}`);

describe.each(['raft', 'paxos', 'pbft'] as const)('the key-value store of %s', (engine) => {
  it('iterates over every page of a range, and a watch completes a copy that was read during writes', async () => {
    await using system = await inline();
    using store = await storeOn(engine, system);
    const plain = new Map<string, unknown>(keysOf(450).map((key) => [key, 0]));
    await Promise.all([...plain.keys(), 'a', 'l'].map((key) => store.put(key, 0, PATIENT)));
    const keysIn = (range: object) => Array.fromAsync(store.entries(range), ({ key }) => key);
    const sorted = [...plain.keys()].sort();
    expect(await keysIn({})).toEqual(['a', ...sorted, 'l']);
    expect(await keysIn({ prefix: 'k/', from: 'k/2', to: 'k/5' })).toEqual(
      sorted.filter((key) => /^k\/[234]/.test(key)),
    );
    expect(await keysIn({ prefix: 'none' })).toEqual([]);
    await expect(keysIn({ limit: 1 })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });

    const prefix = 'k/';
    const copy = new Map<string, unknown>();
    const { revision } = await store.range({ prefix, limit: 1 });
    let last = revision;
    for await (const { key, value } of store.entries({ prefix })) {
      copy.set(key, value);
      if (copy.size % 90 !== 0) continue;
      for (const changed of [key, sorted.at(-copy.size) as string]) {
        await store.delete(changed);
        last = await store.put(`${changed}+`, copy.size);
        plain.delete(changed);
        plain.set(`${changed}+`, copy.size);
      }
    }
    expect(copy).not.toEqual(plain);
    for await (const change of store.watch({ prefix, after: revision })) {
      if (change.kind === 'put') copy.set(change.key, change.value);
      else copy.delete(change.key);
      if (change.revision === last) break;
    }
    expect(copy).toEqual(plain);
  });

  it('lets a watch follow an import that exceeds the default history', async () => {
    await using system = await inline();
    using store = await storeOn(engine, system);
    const keys = keysOf(5_000);
    await Promise.all(keys.map((key) => store.put(key, 0, PATIENT)));
    const seen: string[] = [];
    for await (const { key } of store.watch({ after: 0 })) if (seen.push(key) === keys.length) break;
    expect(seen.sort()).toEqual(keys.sort());
  });

  it('gives each caller its own copy of a stored value', async () => {
    await using system = await inline();
    using store = await storeOn(engine, system);
    await store.put('list', [1], PATIENT);
    const get = { kind: 'get', key: 'list' } as const;
    for (const count of [1, 2, 8]) {
      const reads = Array.from({ length: count }, () => store.transaction({ success: [get, get], failure: [get] }));
      const lists = (await Promise.all(reads)).flatMap(({ results }) =>
        results.map((entry) => entry?.value as number[]),
      );
      expect(lists.map((list) => list.push(2))).toEqual(lists.map(() => 2));
    }
    expect((await store.get('list'))?.value).toEqual([1]);
  });
});
