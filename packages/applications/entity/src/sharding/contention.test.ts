import type { BareKernel } from '@troupe/actors/host';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { OtherSystems } from '../store/entity-store.ts';
import { Contention } from './contention.ts';

const ALONE: OtherSystems = { count: 0, havePriority: false, hasLapsed: false, listAge: 60_000 };
const BESIDE_CLUSTER: OtherSystems = { ...ALONE, count: 1, havePriority: true };

/** Starts a system whose announcements get these answers. The last one repeats. */
async function startWith(...answers: OtherSystems[]): Promise<Contention> {
  const kernel = {
    timers: { now: () => Date.now(), after: (delay: number, run: () => void) => setTimeout(run, delay) },
    host: { log: { warn() {} } },
    use: () => new Map([['rejectsSharedTables', true]]),
  } as unknown as BareKernel;
  const announce = async () => (answers.length > 1 ? answers.shift() : answers[0]) as OtherSystems;
  const contention = new Contention(kernel, { announce, withdraw: async () => {} }, undefined, () => {});
  await contention.start();
  return contention;
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

it('leaves the shards to a cluster that may still reconnect after a restart of the server', async () => {
  const contention = await startWith(BESIDE_CLUSTER, { ...ALONE, hasLapsed: true });
  await vi.advanceTimersByTimeAsync(15_000);
  expect(contention.claimsOnDemand).toBe(true);
  await vi.advanceTimersByTimeAsync(3_000);
  expect(contention.claimsOnDemand).toBe(false);
});

it('rejects a start that reaches a restarted server before the cluster does', async () => {
  const contention = await startWith({ ...ALONE, listAge: 0 }, BESIDE_CLUSTER);
  const starting = expect(contention.mustBeAlone()).rejects.toMatchObject({ code: 'TROUPE_ENTITY_STORE_IN_USE' });
  await Promise.all([starting, vi.advanceTimersByTimeAsync(5_000)]);
});
