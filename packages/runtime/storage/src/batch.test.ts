import { describe, expect, it } from 'vitest';
import { checkRoom } from './batch.ts';
import { MemoryDisk, VOLUME_BOUNDS } from './index.ts';

describe('batch validation', () => {
  const volume = new MemoryDisk().open('v', { owner: 'o', create: true });
  const store = volume.open('log', { create: true });

  it('names the store, the part and the expected value', () => {
    expect(() => store.write({ append: { from: 3, entries: [] } })).toThrow(
      expect.objectContaining({
        code: 'TROUPE_STORAGE_BATCH',
        message: 'Invalid argument for store log: expected append.from to be between 1 and 1, got 3.',
        data: { store: 'log', part: 'append' },
      }),
    );
  });

  it('allows an oversized batch if nothing else is unsynced', () => {
    checkRoom(0, VOLUME_BOUNDS.unsyncedBytesMax + 1);
    expect(() => checkRoom(1, VOLUME_BOUNDS.unsyncedBytesMax)).toThrow(
      expect.objectContaining({ code: 'TROUPE_STORAGE_OVERLOADED' }),
    );
  });
});
