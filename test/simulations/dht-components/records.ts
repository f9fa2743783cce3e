/** The model of a member's log. It replays to the same keys, and its size is bounded by theirs. */

import { createRing, type DhtRecord, decodeRecord, encodeRecord } from '@troupe/dht';
import { nodeId } from '@troupe/protocol';
import { RecordLog } from '../../../packages/protocols/dht/src/service/record-log.ts';
import type { Trial } from './trial.ts';

/** A generous bound for the size of the log, as a multiple of the most live data so far. */
const OVERHEAD_MAX = 6;

type Sized = DhtRecord & { readonly bytes: number };

const sizeOf = (records: readonly Sized[]): number => records.reduce((sum, { bytes }) => sum + bytes, 0);

/** Each key takes an equal share of its newest record. */
function replay(records: readonly Sized[]): { contents: unknown; liveBytes: number } {
  const newest = new Map(
    records.flatMap(({ keys, entries, bytes }) =>
      keys.map((key, at) => [key, { stamp: entries[at]?.[0], bytes: bytes / keys.length }] as const),
    ),
  );
  const live = [...newest].filter(([, { stamp }]) => stamp !== undefined);
  return {
    contents: [
      records.findLast(({ meta }) => meta)?.meta?.clock,
      live.map(([key, { stamp }]) => `${key} ${stamp}`).sort(),
    ],
    liveBytes: live.reduce((sum, [, { bytes }]) => sum + bytes, 0),
  };
}

export async function recordLog(trial: Trial): Promise<void> {
  const volume = await trial.world.disk('a').openVolume({ path: '/log', owner: 'a', create: true });
  const [store, slack, length] = [
    volume.open('log', { create: true }),
    trial.pick([0, 500]),
    trial.pick([100, 100, 20_000]),
  ];
  const meta = { self: nodeId('a'), incarnation: 0, ring: createRing({ store: 'store' }, ['a']), generation: 0 };
  let [log, stored, clock] = [new RecordLog(store, slack), [] as Sized[], 0];
  let peakBytes = 0;
  const newRecord = (): Sized => {
    const keys = [
      ...new Set(Array.from({ length: 1 + trial.choose(3) }, () => `${trial.choose(trial.pick([3, 16]))}`)),
    ];
    const entries = keys.map(() =>
      trial.oneIn(3) ? null : ([++clock, 0, new Uint8Array(trial.choose(length))] as const),
    );
    const record = { meta: trial.oneIn(20) ? { ...meta, clock } : null, keys, entries };
    return { ...record, bytes: encodeRecord(record).length };
  };
  for (let step = 0; step < 60; step++) {
    const appended = Array.from({ length: 1 + trial.choose(2) }, newRecord);
    const [{ firstIndex, lastIndex }, all] = [store, [...stored, ...appended]];
    log.append(appended);
    const written = store
      .entries(lastIndex + 1, store.lastIndex + 1)
      .map((bytes) => ({ ...decodeRecord(bytes), bytes: bytes.length }));
    stored.splice(0, store.firstIndex - firstIndex);
    const { contents, liveBytes } = replay(all);
    peakBytes = Math.max(peakBytes, liveBytes + sizeOf(appended));
    stored = [...stored, ...written];
    trial.expect('the contents of the log', replay(stored).contents, contents);
    trial.expect('the log is bounded', sizeOf(stored) <= OVERHEAD_MAX * peakBytes + slack, true);
    if (!trial.oneIn(15)) continue;
    const loaded: Sized[] = [];
    log = new RecordLog(store, slack);
    await log.load(
      () => volume.sync(),
      (record) => loaded.push({ ...record, bytes: 0 }),
    );
    trial.expect('the contents of the reopened log', replay(loaded).contents, contents);
  }
  await volume.close();
}
