/** The calls that wait for an earlier call on their key, and the listing of strong keys. */
import { attach, start } from 'troupe/dht';
import { expect, it } from 'vitest';
import { keysOf, kindOf, simulate } from './fixtures/simulate.ts';

const nodes = ['n1', 'n2', 'n3'];

it('keeps the last of unawaited puts, also if the handle closes', () =>
  simulate(
    3,
    async (system, world) => {
      const store = await start(system, { nodes, partitions: 8 });
      const [handle, keys] = [await attach(system), keysOf(100)];
      const putAll = (value: number) => keys.map((key) => handle.put(key, value));
      // More writes than one batch holds, and then a small batch that can overtake them.
      const puts = [1, 2, 3, 4].flatMap(putAll);
      await world.sleep(1);
      puts.push(...putAll(5));
      await Promise.all([handle.close(), ...puts]);
      expect(await store.getMany(keys)).toEqual(keys.map(() => 5));
    },
    { delayMax: 20 },
  ));

it('never sends a write whose caller gave up while it waited', () =>
  simulate(3, async (system, world) => {
    const store = await start(system, { nodes, partitions: 8 });
    for (const node of nodes) world.pause(node, 300);
    const first = store.put('key', 1);
    await world.sleep(1);
    const calls = [first, store.put('key', 2, { timeout: 50 }), store.put('key', 3, { ttl: -1 })];
    expect(await Promise.all(calls.map(kindOf))).toEqual(['resolved', 'timeout', 'invalid']);
    expect(await store.get('key')).toBe(1);
  }));

it.each(['put', 'update'])('fails the calls on an unreachable key together, and not one by one (%s)', (method) =>
  simulate(3, async (system, world) => {
    const store = await start<string>(system, { nodes, partitions: 8, strongPrefixes: ['!'] });
    const key = method === 'put' ? 'key' : '!key';
    await store.get(key);
    for (const node of nodes) world.pause(node, 100_000);
    const begin = world.now;
    const write = (value: string) => (method === 'put' ? store.put(key, value) : store.update(key, () => value));
    const calls = keysOf(100).flatMap((value) => [write(value), store.get(key)]);
    expect(await Promise.all(calls.map(kindOf))).not.toContain('resolved');
    expect(world.now - begin).toBeLessThan(30_000);
  }),
);

it.each(['', 's', 'stock/', 'stock/1', 'cart/'])("lists strong keys with the others under '%s'", (prefix) =>
  simulate(3, async (system) => {
    const store = await start(system, { nodes, partitions: 8, strongPrefixes: ['stock/'] });
    const keys = ['cart/', 'shelf/', 'stock/'].flatMap((each) => keysOf(12, each));
    await Promise.all(keys.map((key) => store.put(key, 1)));
    const expected = keys.filter((key) => key.startsWith(prefix)).sort();
    expect(await store.keys(prefix)).toEqual(expected);
    for (const limit of [1, 4, 24, 100]) {
      const listed: string[] = [];
      let cursor: string | undefined;
      do {
        const page = await store.scan({ prefix, cursor, limit });
        expect(page.keys.length).toBeLessThanOrEqual(limit);
        listed.push(...page.keys);
        ({ cursor } = page);
      } while (cursor !== undefined);
      expect(listed.sort()).toEqual(expected);
    }
  }),
);
