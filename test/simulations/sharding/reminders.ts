/** Entities become due while the store and their nodes are slow or fail. Each must be woken on time, once, and with backoff. */
import { ALL_SHARDS } from '../../../packages/entity/src/routing/placement.ts';
import { routerFor } from '../../../packages/entity/src/routing/router.ts';
import { ReminderClock, WAKES_MAX } from '../../../packages/entity/src/sharding/reminder-clock.ts';
import type { EntityStore } from '../../../packages/entity/src/store/entity-store.ts';
import type { Bench } from './bench.ts';

const RETRY = 1_000;
const SLOT_TIMEOUT = 1_000;
const SCAN = 3;

interface Entity {
  dueAt: number;
  /** The delay after its last wake-up if that has failed, and the end of that delay. */
  backoff: number;
  retryAt: number;
  wokenAt: number | undefined;
}

export async function wakeEntities(bench: Bench): Promise<void> {
  const entities = new Map<string, Entity>();
  let [scanning, scans, failures, isStopped] = [0, 0, 0, false];
  /** Until then, a failed scan or a lack of slots may delay wake-ups. */
  let blockedUntil = 0;
  const slots = (): number =>
    [...entities.values()].filter(({ wokenAt = 0 }) => bench.now - wokenAt < SLOT_TIMEOUT).length;
  const due: EntityStore['due'] = async (_shards, _until, limit) => {
    bench.expect('the scans in flight', ++scanning, isStopped ? 0 : 1);
    scans++;
    await bench.sleep(SCAN);
    scanning--;
    if (failures > 0 && failures--) {
      blockedUntil = Math.max(blockedUntil, bench.now + RETRY);
      throw new Error('The store is down.');
    }
    const all = [...entities].map(([key, { dueAt }]) => ({ type: 'A', key, dueAt }));
    return all
      .filter(({ dueAt }) => dueAt < Infinity)
      .sort((a, b) => a.dueAt - b.dueAt)
      .slice(0, limit);
  };
  const kernel = bench.kernel();
  const clock = new ReminderClock(kernel, { due } as EntityStore, () => ALL_SHARDS);
  routerFor(kernel, 'A').call = async ({ key }) => {
    const entity = entities.get(key) as Entity;
    const isEarly = bench.now < Math.max(entity.dueAt, entity.retryAt);
    const found = { isEarly, isAwake: entity.wokenAt !== undefined, hasSlot: slots() < WAKES_MAX.value, isStopped };
    bench.expect('a wake-up', found, { isEarly: false, isAwake: false, hasSlot: true, isStopped: false });
    entity.wokenAt = bench.now;
    const ticks = bench.pick('duration', [1, 1, 40, 5_000]);
    if (slots() === WAKES_MAX.value)
      blockedUntil = Math.max(blockedUntil, bench.now + Math.min(ticks, 2 * SLOT_TIMEOUT + SCAN));
    await bench.sleep(ticks);
    const outcome = bench.pick('outcome', ['fired', 'fired', 'repeats', 'not due', 'failed']);
    const value = outcome === 'fired' || outcome === 'repeats';
    const backoff = value ? 0 : Math.min(60_000, Math.max(2 * entity.backoff, outcome === 'failed' ? RETRY : 1));
    Object.assign(entity, { wokenAt: undefined, backoff, retryAt: bench.now + backoff });
    if (value) entity.dueAt = outcome === 'fired' ? Infinity : bench.now + 20;
    if (outcome === 'failed') throw new Error('The node is down.');
    return { host: undefined as never, value };
  };
  function remind(): void {
    for (const key of bench.someOf('entities', [...'abcdefgh'], 3)) {
      if ((entities.get(key)?.dueAt ?? Infinity) < Infinity) continue;
      const dueAt = bench.now + bench.pick('delay', [0, 2, 50, 50, 900, 70_000]);
      entities.set(key, { dueAt, backoff: 0, retryAt: 0, wokenAt: undefined });
      clock.expect(dueAt);
    }
  }
  function verify(): void {
    const isLate = ({ dueAt, retryAt, wokenAt }: Entity): boolean =>
      wokenAt === undefined && bench.now > Math.max(dueAt, retryAt, blockedUntil) + 3 * SCAN;
    bench.expect('the entities that are overdue', [...entities.values()].filter(isLate), []);
    bench.expect('whether the store is polled', scans > 150, false);
    scans = 0;
  }
  /** A scan then forgets the backoff. */
  async function cancel(): Promise<void> {
    if (failures > 0) return;
    for (const [key, { wokenAt, backoff }] of entities) if (wokenAt === undefined && backoff > 0) entities.delete(key);
    clock.expect(0);
    await bench.advance(2 * SCAN);
  }
  const operations = {
    cancel: () => bench.oneIn(3, 'cancel') && cancel(),
    remind,
    'short wait': () => bench.advance(bench.pick('ticks', [1, 15, 70])),
    'long wait': () => bench.advance(bench.pick('ticks', [500, 1_100, 2_500])),
    'store failure': () => (failures = bench.pick('failed scans', [0, 0, 0, 2])),
  };
  await bench.perform(50, operations, verify);
  remind();
  await bench.advance(1);
  clock.stop();
  isStopped = true;
  remind();
  await bench.advance(5_000);
  bench.expect('the timers of a stopped clock', bench.timers.size, 0);
}
