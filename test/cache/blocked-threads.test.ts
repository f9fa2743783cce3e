/** A cache on threads of which half or more are blocked. */
import { start } from 'troupe/cache';
import { expect, it } from 'vitest';
import { keysOf, simulate } from '../dht/fixtures/simulate.ts';

const keys = keysOf(12);
const nodesOf = (size: number): string[] => keysOf(size + 1, 'n').slice(1);

it.each([
  { size: 2, blocked: ['n1'], options: { n: 2, r: 1, w: 1 } },
  { size: 2, blocked: ['n2'], options: { w: 1 } },
  { size: 3, blocked: ['n1', 'n2'], options: { r: 1, w: 1 } },
  { size: 4, blocked: ['n1', 'n4'], options: {} },
])('with $size members and $options keeps its entries while $blocked is blocked', ({ size, blocked, options }) =>
  simulate(size, async (system, world) => {
    const cache = await start(system, { nodes: nodesOf(size), quorumTimeout: 100, ...options });
    await Promise.all(keys.map((key) => cache.set(key, 1)));
    for (const node of blocked) world.pause(node, 2_000);
    expect(await Promise.all(keys.map((key) => cache.increment(key, 1, { timeout: 1_500 })))).toEqual(
      keys.map(() => 2),
    );
    await world.sleep(4_000);
    expect(await cache.getMany(keys)).toEqual(keys.map(() => 2));
    expect([...(await cache.status()).keys()]).toEqual(nodesOf(size));
  }),
);

it.each([1, 2, 3, 4])('with r: 1 never returns a replaced value through pauses and crashes (seed %i)', (seed) => {
  const nodes = nodesOf(2 + (seed % 2));
  return simulate(
    nodes.length,
    async (system, world) => {
      const cache = await start<number>(system, { nodes, r: 1, w: 1, quorumTimeout: 50 });
      const acknowledged = new Map<string, number>();
      let hits = 0;
      const readAndWrite = async (key: string, next: number): Promise<void> => {
        const value = await cache.get(key);
        if (value !== undefined) hits++;
        expect(value ?? Infinity).toBeGreaterThanOrEqual(acknowledged.get(key) ?? 0);
        await cache.set(key, next).then(
          () => acknowledged.set(key, next),
          (error) => expect(error.kind).toBe('outcome-unknown'),
        );
      };
      for (let step = 1; step <= 20; step++) {
        const node = nodes[world.choose('node', nodes.length)] as string;
        if (step % 7 === 0) world.crash(node);
        else world.pause(node, 100 + world.choose('pause', 400));
        await Promise.all(keys.map((key) => readAndWrite(key, step)));
        await world.sleep(world.choose('rest', 300));
      }
      expect(hits).toBeGreaterThan(keys.length);
    },
    { seed, delayMax: 5 },
  );
});
