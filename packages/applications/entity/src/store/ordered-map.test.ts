import { atOnce } from '@troupe/state-machine';
import { pagedSnapshots } from '@troupe/state-machine/internal';
import { expect, it, vi } from 'vitest';
import type { Row } from './entity-tables.ts';
import { entriesBetween, setOrdered } from './ordered-map.ts';
import { restored, writeSnapshot } from './raft-snapshot.ts';

const keys = Array.from({ length: 3_000 }, (_, n) => `key-${(n * 7) % 3_000}`);

function grown(): Map<string, Row> {
  const map = new Map<string, Row>();
  for (const key of keys) setOrdered(map, key, { shard: 0, record: new Uint8Array(1), dueAt: undefined });
  return map;
}

function fromSnapshot(): Map<string, Row> {
  const { snapshotInTurns } = pagedSnapshots(writeSnapshot, restored);
  const parts = atOnce(snapshotInTurns({ epochs: [], types: new Map([['Cart', grown()]]), collections: new Map() }));
  return atOnce(restored(Buffer.concat(parts))).types.get('Cart') as Map<string, Row>;
}

it.each([
  ['has grown', grown],
  ['was restored', fromSnapshot],
])('lists a large map that %s without sorting its keys', (_title, create) => {
  const map = create();
  const readKeys = vi.spyOn(map, 'keys');
  setOrdered(map, 'key-0', undefined);
  expect(Array.from(entriesBetween(map), ([key]) => key)).toEqual(keys.toSorted().slice(1));
  expect(readKeys).not.toHaveBeenCalled();
});
