import type { Core, CoreShape } from '@troupe/protocol';
import { MemoryDisk } from '@troupe/storage';
import { describe, expect, it } from 'vitest';
import { RecordLog } from './record-log.ts';

/** Keeps the last record of each key. */
const core = {
  fold: (durable = new Map(), { key, bytes }: { key: number; bytes: Uint8Array }) => durable.set(key, bytes),
} as unknown as Core<CoreShape>;

function emptyStore() {
  const volume = new MemoryDisk().open('a', { owner: 'a', create: true });
  return volume.open('log', { create: true });
}

const lengthsAndFirstBytes = (durable: unknown) =>
  [...(durable as Map<number, Uint8Array>).values()].map((bytes) => [bytes.length, bytes[0]]);

const foreign = 'TROUPE_PBFT_FOREIGN_STORE';

describe('RecordLog', () => {
  it('stays bounded and loads the same fold after compactions', () => {
    const store = emptyStore();
    const log = new RecordLog(core, store, { foreign, slackBytes: 1_000 });
    log.append([{ key: 2, bytes: Uint8Array.of(42) } as never]);
    for (let n = 0; n < 200; n++) log.append([{ key: n % 2, bytes: new Uint8Array(100).fill(n) } as never]);
    expect(store.lastIndex - store.firstIndex).toBeLessThan(20);
    expect(lengthsAndFirstBytes(new RecordLog(core, store, { foreign }).load())).toEqual([
      [1, 42],
      [100, 198],
      [100, 199],
    ]);
  });

  it('splits a large record over several entries', () => {
    const store = emptyStore();
    new RecordLog(core, store, { foreign }).append([{ key: 0, bytes: new Uint8Array(9 << 20).fill(7) } as never]);
    expect(store.lastIndex).toBe(3);
    expect(lengthsAndFirstBytes(new RecordLog(core, store, { foreign }).load())).toEqual([[9 << 20, 7]]);
  });

  it('rejects a later format version', () => {
    const store = emptyStore();
    store.write({ append: { from: 1, entries: [Uint8Array.of(2, 0, 0xc0)] } });
    expect(() => new RecordLog(core, store, { foreign }).load()).toThrow('format version 2');
  });
});
