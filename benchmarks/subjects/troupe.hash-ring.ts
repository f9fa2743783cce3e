import { HashRing } from 'troupe/hash-ring';
import { lookups, RING_NODES, RING_POINTS } from '../workloads/hash-ring.ts';
import type { Prepare } from './subject.ts';

export const hashRing: Readonly<Record<string, Prepare>> = {
  lookup() {
    const ring = new HashRing(RING_NODES, { points: RING_POINTS });
    return lookups((key) => ring.get(key));
  },
};
