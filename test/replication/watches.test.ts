/** Many watches of one key-value store, compared with the list of the writes, under kills and pauses. */
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { createSystem } from 'troupe';
import { ticks } from 'troupe/protocol';
import type { KeyValueChange, KeyValueStore, WatchOptions } from 'troupe/raft';
import { describe, expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { allUp, replicas, simulateProcesses } from '../simulate.ts';
import { HISTORY, mainOf, processes } from './key-value.fixture.ts';
import { storeOn } from './key-value-ranges.fixture.ts';

const PATIENT = { timeout: 120_000 };
const KEYS = ['a', 'a/1', 'a/10', 'a/2', 'b/1', 'b/3', 'c'];
const RANGES: WatchOptions[] = [
  ...['', 'a/', 'a/1', 'b/', 'quiet/'].map((prefix) => ({ prefix })),
  ...['a', 'a/1', 'c'].map((key) => ({ key })),
  { from: 'a/2', to: 'b/2' },
];

const covers = ({ key, prefix = '', from = '', to = '~' }: WatchOptions, changed: string): boolean =>
  key === undefined ? changed.startsWith(prefix) && changed >= from && changed < to : changed === key;

const watcher = fc.record({
  range: fc.constantFrom(...RANGES),
  isBatched: fc.boolean(),
  startsAt: fc.nat(30),
  abortsAt: fc.noBias(fc.nat(200)),
  pause: fc.constantFrom(0, 0, 0, 40, 3_000),
});
const step = fc.record({
  keys: fc.subarray(KEYS, { minLength: 1, maxLength: 3 }),
  pause: fc.constantFrom(0, 0, 30, 300),
  // Changes of other keys push a slow watch's changes out of the history.
  noise: fc.noBias(fc.nat(14)).map((draw) => (draw === 0 ? HISTORY / 2 : 0)),
});
const plan = fc.record({
  watchers: fc.array(watcher, { minLength: 24, maxLength: 24 }),
  steps: fc.array(step, { minLength: 60, maxLength: 60 }),
});
type Plan = typeof plan extends fc.Arbitrary<infer Value> ? Value : never;

/** Writes and watches, and returns a count of each way in which a watch has ended. */
async function exercise(store: KeyValueStore, { watchers, steps }: Plan): Promise<Record<string, number>> {
  const written: KeyValueChange[][] = [];
  let revision = 0;
  async function write(keys: readonly string[]): Promise<void> {
    const success = keys.map((key) => ({ kind: 'put', key, value: { after: revision } }) as const);
    await store.transaction({ success }, PATIENT);
    written.push(success.map((put) => ({ ...put, revision: ++revision })));
  }
  function start({ range, isBatched, pause }: Plan['watchers'][number]) {
    const [after, ending, seen] = [revision, new AbortController(), [] as unknown[]];
    const options = { ...range, ...PATIENT, after, signal: ending.signal };
    async function read(): Promise<string> {
      for await (const item of isBatched ? store.watchBatches(options) : store.watch(options))
        if (seen.push(item) > 0 && pause > 0) await sleep(pause);
      return 'aborted';
    }
    function expected(): unknown[] {
      const own = written.map((batch) => batch.filter((each) => each.revision > after && covers(range, each.key)));
      return isBatched ? own.filter(({ length }) => length > 0) : own.flat();
    }
    const watch = { ending, seen, expected, pause, end: undefined as string | undefined };
    void read()
      .catch((error) => (error.code.endsWith('_COMPACTED') ? 'compacted' : error.message))
      .then((end) => (watch.end = end));
    return watch;
  }
  const watches = new Map<object, ReturnType<typeof start>>();
  for (const [at, { keys, pause, noise }] of steps.entries()) {
    for (const each of watchers) if (each.startsAt === at) watches.set(each, start(each));
    for (const each of watchers) if (each.abortsAt === at) watches.get(each)?.ending.abort();
    await write(keys);
    if (noise > 0) await write(Array.from({ length: noise }, (_, index) => `z${index}`));
    await sleep(pause);
  }
  const isBehind = ({ end, seen, expected }: ReturnType<typeof start>) => !end && seen.length < expected().length;
  for (let waited = 0; waited < 600 && watches.values().some(isBehind); waited++) await sleep(500);
  const ends: Record<string, number> = {};
  for (const { seen, expected, ending, end = 'complete' } of watches.values()) {
    expect(seen).toEqual(end === 'complete' ? expected() : expected().slice(0, seen.length));
    expect(['complete', 'compacted', ...(ending.signal.aborted ? ['aborted'] : [])]).toContain(end);
    ends[end] = (ends[end] ?? 0) + 1;
    ending.abort();
  }
  return ends;
}

describe.each(['raft', 'paxos', 'pbft'] as const)('the watches on %s', async (engine) => {
  it.each((await fc.sample(plan, { seed: 1, numRuns: repetitions(4) })).map((each, seed) => [seed, each] as const))(
    'each see their changes once and in order, or fail as compacted (seed %i)',
    async (seed, chosen) =>
      void (await simulateProcesses(
        {
          seed,
          processes: replicas(processes, mainOf(engine, { hasShortHistory: seed % 2 === 0 })),
          nodeApis: 'simulate',
          safetyTicks: 600_000,
        },
        async (world) => {
          await allUp(world);
          await world.call('d', (store) => store.get('', PATIENT));
          const outcome = world.call('d', (store) => exercise(store, chosen));
          for (const name of 'abc') {
            await world.sleep(700);
            if (name === 'b') world.pause(name, ticks(1_500));
            else world.kill(name);
            await world.sleep(1_500);
            if (name !== 'b') await world.start(name);
          }
          expect((await outcome)['complete']).toBeGreaterThan(3);
        },
      )),
  );

  it('end with their signals, reject a wrong key, and reject when the handle closes', async () => {
    await using system = await createSystem({ nodes: 'inline', handleSigterm: false, logLevel: 'error' });
    using store = await storeOn(engine, system);
    for (const options of [{ key: undefined }, { key: 7 }, { key: 'a', prefix: 'a' }])
      await expect(store.watch(options as never).next()).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
    const ending = new AbortController();
    const ended = Array.from({ length: 10 }, () => store.watch({ key: 'a', signal: ending.signal }).next());
    const left = Promise.allSettled(Array.from({ length: 10 }, () => store.watch({ prefix: 'b/' }).next()));
    await sleep(100);
    ending.abort();
    for (const { done } of await Promise.all(ended)) expect(done).toBe(true);
    await store.handle.close();
    for (const outcome of await left) expect(outcome).toMatchObject({ reason: { kind: 'closed' } });
  });
});
