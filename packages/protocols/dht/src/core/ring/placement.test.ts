import { expect, it } from 'vitest';
import { placementOf } from './placement.ts';
import { changeRing, createRing, type Ring } from './ring.ts';

/** The share of all replicas that a transition copies to a new owner. */
function movedShare(ring: Ring): number {
  const { n, partitions } = ring.layout;
  const moved = placementOf(ring).flatMap(({ owners, next }) => next?.filter((id) => !owners.includes(id)) ?? []);
  return moved.length / (n * partitions);
}

it('moves at most 1.1 times the ideal share when a member joins or leaves, averaged over many rings', () => {
  const rings = 60;
  const mean = { join: 0, leave: 0 };
  for (let i = 0; i < rings; i++) {
    const ids = Array.from({ length: 4 + (i % 8) }, (_, member) => `ring${i}-member${member}`);
    const ring = createRing({ store: 's' }, ids);
    const joined = changeRing(ring, { kind: 'join', store: 's', member: { id: `ring${i}-new` } }) as Ring;
    const left = changeRing(ring, { kind: 'leave', id: ids[0] as string }) as Ring;
    mean.join += (movedShare(joined) * (ids.length + 1)) / rings;
    mean.leave += (movedShare(left) * ids.length) / rings;
  }
  for (const ratio of [mean.join, mean.leave]) {
    expect(ratio).toBeLessThanOrEqual(1.1);
    expect(ratio).toBeGreaterThan(0.9);
  }
});

it('places the replicas of every partition in different zones', () => {
  const members = Array.from({ length: 9 }, (_, i) => ({ id: `${i % 3}-${i}`, zone: `zone${i % 3}` }));
  for (const { owners } of placementOf(createRing({ store: 's' }, members))) {
    expect(owners.map((id) => id[0]).sort()).toEqual(['0', '1', '2']);
  }
});
