import { createRequire } from 'node:module';
import { lookups, RING_NODES, RING_POINTS } from '../workloads/hash-ring.ts';
import type { Subject } from './subject.ts';

const HashRing: new (
  servers: string[],
  algorithm: string,
  options: { 'vnode count': number },
) => { get(key: string): string | undefined } = createRequire(import.meta.url)('hashring');

export const subjects: readonly Subject[] = [
  {
    name: 'hashring',
    kind: 'peer',
    note: "defaults: MD5, as ketama requires, and a cache of 5,000 keys that this workload's keys exceed; Troupe uses its default hash, which is cheaper",
    suites: {
      'hash-ring': {
        lookup() {
          // Each of its virtual nodes has four points.
          const ring = new HashRing([...RING_NODES], 'md5', { 'vnode count': RING_POINTS / 4 });
          return lookups((key) => ring.get(key));
        },
      },
    },
  },
];
