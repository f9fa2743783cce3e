import { describe, expect, it, vi } from 'vitest';
import { type OrchestratorState, SAGA_STATUSES } from '../index.ts';
import { StatusIndex } from './status-index.ts';

describe('the index of sagas', () => {
  it('is built in slices while sagas change, and then reads no saga for a page', async () => {
    const runs: OrchestratorState['runs'] = new Map();
    const store = (id: number, status: number) =>
      runs.set(String(id), { stored: { status: SAGA_STATUSES[status % SAGA_STATUSES.length] } } as never);
    for (let id = 0; id < 5_000; id++) store(id, id);
    const index = new StatusIndex(runs);
    let turns = 0;
    await index.build(async () => {
      turns++;
      // These ids are behind the scan, ahead of it, and new.
      for (const id of [turns, 4_900 + turns, 9_000 + turns]) {
        store(id, id + 1).delete(String(id + 50));
        for (const changed of [id, id + 50]) index.update(String(changed));
      }
    });
    expect(turns).toBe(4);

    const read = vi.spyOn(runs, 'get');
    for (const status of [null, ...SAGA_STATUSES]) {
      const ids = [...runs]
        .flatMap(([id, { stored }]) => (status === null || stored?.status === status ? id : []))
        .sort();
      expect(index.page(status, '', 9_000)).toEqual(ids);
      expect(index.page(status, ids[9] as string, 50)).toEqual(ids.slice(10, 60));
      if (status !== null) expect(index.counts[status]).toBe(ids.length);
    }
    expect(read).not.toHaveBeenCalled();
  });
});
