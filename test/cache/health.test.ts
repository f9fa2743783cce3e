import { start } from 'troupe/cache';
import { expect, it } from 'vitest';
import { problemsOf, setMemory } from '../dht/fixtures/memory.ts';
import { keysOf, simulate } from '../dht/fixtures/simulate.ts';

it('evicts instead of growing while one member is out of memory', () =>
  simulate(2, async (system, world) => {
    await using cache = await start(system, { nodes: ['main', 'n1', 'n2'] });
    const fill = async (prefix: string): Promise<number> => {
      for (const key of keysOf(30, prefix)) await cache.set(key, 'value');
      return (await cache.stats()).entries;
    };
    await fill('a');
    setMemory(system, 'full');
    await world.sleep(100);
    // The other members learn of the shortage with the first write.
    expect(await fill('b')).toBeLessThanOrEqual(31);
    expect(await cache.get('b29')).toBe('value');
    expect(await problemsOf(system)).toMatch(/Member main is .* memory/);
    setMemory(system, 'ok');
    await world.sleep(4_000);
    expect(await fill('c')).toBeGreaterThan(50);
    expect(await problemsOf(system)).toBe('');
  }));

it('is not healthy until a restarted member has its copies', () =>
  simulate(3, async (system, world) => {
    await using cache = await start(system, { nodes: ['n1', 'n2', 'n3'] });
    await Promise.all(keysOf(20).map((key) => cache.set(key, 'x'.repeat(200_000))));
    const reports: string[] = [];
    world.crash('n1');
    do reports.push(await world.sleep(1).then(() => problemsOf(system)));
    while (reports.at(-1) !== '');
    expect(reports.join()).toContain('Waiting for their copies: n1.');
  }));
