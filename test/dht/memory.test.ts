/** A store with one member whose thread runs out of memory. */
import { start } from 'troupe/dht';
import { expect, it } from 'vitest';
import { problemsOf, setMemory } from './fixtures/memory.ts';
import { codeOf, keysOf, simulate } from './fixtures/simulate.ts';

const FULL = 'TROUPE_SERVICE_MEMORY_FULL';

it.each(['last-writer', 'siblings'] as const)('rejects only the writes that grow a full member (%s)', (conflicts) =>
  simulate(3, async (system, world) => {
    await using store = await start(system, { nodes: ['main', 'n1', 'n2', 'n3'], partitions: 16, conflicts });
    const keys = keysOf(30);
    const putAll = async (value: string): Promise<string[]> => {
      const outcomes: string[] = [];
      for (const key of keys)
        outcomes.push(await codeOf(store.put(key, value, { context: (await store.read(key)).context })));
      return outcomes;
    };
    setMemory(system, 'high');
    expect(new Set(await putAll('one'))).toEqual(new Set(['resolved']));
    expect(await problemsOf(system)).toContain('Member main is low on memory');
    setMemory(system, 'full');
    await world.sleep(2_000);
    expect(new Set(await putAll('two'))).toEqual(new Set(['resolved']));
    const outcomes = await putAll('longer');
    expect(new Set(outcomes)).toEqual(new Set(['resolved', FULL]));
    expect(await store.getMany(keys)).toEqual(outcomes.map((outcome) => (outcome === FULL ? 'two' : 'longer')));
    const key = keys[outcomes.indexOf(FULL)] as string;
    await expect(store.put(key, 'longer')).rejects.toMatchObject({ kind: 'overloaded' });
    await store.backup('/backup');
    await Promise.all(keys.map((each) => store.delete(each)));
    await world.sleep(8_000);
    await store.put(key, 'longer');
  }),
);

it('pauses a transfer into a full member', () =>
  simulate(1, async (system, world) => {
    await using store = await start(system, { nodes: ['n1'], partitions: 4 });
    await store.put('key', 1);
    setMemory(system, 'full');
    const joining = store.addMember('main');
    await world.sleep(5_000);
    expect((await store.listMembers()).get('main')).toBe('learner');
    setMemory(system, 'ok');
    await joining;
    expect((await store.status()).members.get('main')).toMatchObject({ keys: 1 });
  }));

it('rejects the growth of strong keys too', () =>
  simulate(2, async (system, world) => {
    await using store = await start(system, { nodes: ['main', 'n1', 'n2'], partitions: 4, level: 'strong' });
    await store.put('key', 'one');
    setMemory(system, 'full');
    await world.sleep(2_000);
    await store.delete('absent');
    await world.sleep(2_000);
    expect(await codeOf(store.put('key', 'longer'))).toBe(FULL);
    await store.put('key', 'two');
    expect(await store.get('key')).toBe('two');
  }));
