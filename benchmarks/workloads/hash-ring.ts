import type { Bench } from '../harness/outcome.ts';
import { timed } from '../harness/outcome.ts';
import { rate, type Workload } from './workload.ts';

export const RING_POINTS = 160;
export const RING_NODES: readonly string[] = Array.from({ length: 100 }, (_, index) => `10.0.0.${index + 1}:11211`);
const KEY_COUNT = 2 ** 16;

export const HASH_RING: readonly Workload[] = [
  {
    name: 'lookup',
    about: `Finds the owner of a string key such as 'user:1234567' in a ring of ${RING_NODES.length} nodes with ${RING_POINTS} points each. It cycles through ${KEY_COUNT} distinct keys.`,
    results: [rate('lookup', 'lookups/s')],
    count: 10_000_000,
  },
];

/** A lookup counts as handled if it returns an owner. Each subject must first assign keys to every node. */
export function lookups(get: (key: string) => string | undefined): Bench {
  // Parsing gives flat strings, like keys that were read from a request.
  const keys: string[] = JSON.parse(
    JSON.stringify(Array.from({ length: KEY_COUNT }, (_, index) => `user:${1_000_000 + index * 131}`)),
  );
  const owners = new Set(keys.map((key) => get(key)));
  if (owners.symmetricDifference(new Set(RING_NODES)).size > 0)
    throw new Error(`The keys went to ${owners.size} owners instead of the ring's ${RING_NODES.length} nodes.`);
  let next = 0;
  const lookUp = (count: number): number => {
    let found = 0;
    for (let i = 0; i < count; i++) if (typeof get(keys[(next + i) & (KEY_COUNT - 1)] as string) === 'string') found++;
    next = (next + count) & (KEY_COUNT - 1);
    return found;
  };
  return {
    run(count) {
      let found = 0;
      return timed(
        count,
        () => (found = lookUp(count)),
        () => found,
      );
    },
  };
}
