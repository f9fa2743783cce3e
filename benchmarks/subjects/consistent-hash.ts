import { createRequire } from 'node:module';
import { lookups, RING_NODES, RING_POINTS } from '../workloads/hash-ring.ts';
import type { Subject } from './subject.ts';

const ConsistentHash: new (options: {
  weight: number;
}) => { add(node: string): void; get(key: string): string | undefined } = createRequire(import.meta.url)(
  'consistent-hash',
);

export const subjects: readonly Subject[] = [
  {
    name: 'consistent-hash',
    kind: 'peer',
    note: 'defaults: a PJW hash and random points, so two processes do not agree on the placement',
    suites: {
      'hash-ring': {
        lookup() {
          const ring = new ConsistentHash({ weight: RING_POINTS });
          for (const node of RING_NODES) ring.add(node);
          return lookups((key) => ring.get(key));
        },
      },
    },
  },
];
