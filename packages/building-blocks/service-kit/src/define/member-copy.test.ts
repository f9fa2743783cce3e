import { MemoryDisk } from '@troupe/storage';
import { expect, it } from 'vitest';
import { PAGE_BYTES } from '../backup/backup-run.ts';
import { Copier } from './member-copy.ts';

function begin(bytes = PAGE_BYTES) {
  const volume = new MemoryDisk().open('a', { owner: 'a', create: true });
  const copier = new Copier();
  const store = (copier.store = volume.open('log', { create: true }));
  store.write({ append: { from: 1, entries: [1, 2, 3].map((byte) => new Uint8Array(bytes).fill(byte)) } });
  for (const step of ['pause', 'resume'] as const) copier.serve({ kind: 'copy', id: '1', step });
  const read = (entry: number) => {
    const reply = copier.serve({ kind: 'copy', id: '1', step: 'page', entry, offset: 0 });
    return reply.outcome === 'page' ? reply.data?.[0] : reply.outcome;
  };
  return { volume, store, copier, read };
}

it('serves the log as it was at the pause, also after a compaction', () => {
  const { store, copier, read } = begin();
  store.write({ append: { from: 4, entries: [Uint8Array.of(4)] } });
  expect([read(0), read(1)]).toEqual([1, 2]);
  copier.beforeCompaction(store);
  store.write({ compact: 5, append: { from: 5, entries: [Uint8Array.of(5)] } });
  expect([read(1), read(2), read(3)]).toEqual([2, 3, undefined]);
});

it('sends several small entries in one reply, but only on request', () => {
  const { copier } = begin(1);
  const request = { kind: 'copy', id: '1', step: 'page', entry: 0, offset: 0 } as const;
  const [data, ...following] = [1, 2, 3].map((byte) => Uint8Array.of(byte));
  expect(copier.serve({ ...request, batches: true })).toMatchObject({ data, following });
  expect(copier.serve(request)).toMatchObject({ data, following: [] });
});

it('loses the unread entries if the volume closes', async () => {
  const { volume, read } = begin();
  await volume.close();
  expect([read(0), read(1)]).toEqual([1, 'lost']);
});
