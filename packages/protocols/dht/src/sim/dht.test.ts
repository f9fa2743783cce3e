import { coreRunnable, RandomChooser } from '@troupe/sim';
import { withoutOutages } from '@troupe/sim/testing';
import { injectBug, loadSimulation } from '@troupe/simulations';
import { repetitions } from '@troupe/test/repetitions';
import { describe, expect, it } from 'vitest';
import type { Level, Result } from '../index.ts';
import { bugs } from './dht.bug.ts';
import { CHECKS, type Logged, REGISTER } from './history.ts';
import { SITUATIONS } from './observer.ts';

const loaded = await loadSimulation('dht');

const LOST = 'no acknowledged write is lost';
const RETURNS = 'no deleted or overwritten value returns';
const SET = 'a set keeps every element that no delete has seen';
const ORDER = 'a write wins over every write that was acknowledged before it began';

/**
 * These seeds have the real thresholds and no outages. To find a new one, turn `variesThresholds` and `outageMax` off and run
 * `troupe sim dht --bug ID --seeds 2000 --strategy random`.
 */
const FOUND_AT: Readonly<Record<string, readonly [seed: number, property: string]>> = {
  'dht-1': [242, RETURNS],
  'dht-2': [1, RETURNS],
  'dht-3': [75, LOST],
  'dht-4': [119, LOST],
  'dht-7': [40, LOST],
  'dht-8': [31, ORDER],
  'dht-9': [4, RETURNS],
  'dht-10': [20, 'a read returns only values that may have been written'],
  'dht-11': [609, RETURNS],
  'dht-12': [17, 'replicas converge, and no hint or tombstone remains'],
  'dht-13': [82, SET],
  'dht-15': [518, RETURNS],
  'dht-16': [33, LOST],
  'dht-17': [51, ORDER],
  'dht-18': [32, ORDER],
  'dht-19': [44, SET],
  'dht-20': [9130, LOST],
  'dht-21': [330, ORDER],
  'dht-22': [13, RETURNS],
};

describe('the DHT simulation', { timeout: 60_000 }, () => {
  it('keeps every promise and reaches every situation in a few seeds', { tags: 'full' }, async () => {
    const runnable = coreRunnable(loaded.simulation);
    const reached = new Set<string>();
    for (let seed = 0; seed < 200 && (seed < repetitions(20) || reached.size < SITUATIONS.length); seed++) {
      const outcome = await runnable.run(new RandomChooser(seed));
      expect(outcome.violation, `seed ${seed}`).toBeUndefined();
      for (const situation of outcome.reached) reached.add(situation);
    }
    expect([...reached].sort()).toEqual(SITUATIONS.toSorted());
  });

  it.each(bugs)('finds $id: $what', { tags: 'full' }, async ({ id }) => {
    const [seed, property] = FOUND_AT[id] ?? [0, 'a recorded seed'];
    const { violation } = await coreRunnable({ ...withoutOutages(injectBug(loaded, id)), variesThresholds: false }).run(
      new RandomChooser(seed),
    );
    expect(violation?.property).toBe(property);
  });
});

describe('the check of each level', () => {
  const EMPTY = {
    listings: [],
    setChanges: [],
    sets: new Map(),
    replicas: 3,
    isSloppy: true,
    hasSiblings: false,
    losesData: false,
  };

  /** Each step is a client, `put` or `get`, a key and a value. The steps do not overlap. */
  function logOf(level: Level, steps: readonly string[]): Logged[] {
    return steps.map((step, i) => {
      const [client, kind, name, value] = step.split(' ');
      const key = `${REGISTER}${name}`;
      const read: Result = { kind: 'read', values: value === undefined ? [] : [value], context: null };
      const common = { client: Number(client), began: 2 * i, ended: 2 * i + 1, replaces: [] };
      return kind === 'get'
        ? { ...common, operation: { kind, key, level }, result: read }
        : { ...common, operation: { kind: 'put', key, level, value: value ?? '' }, result: { kind: 'written' } };
    });
  }

  it.each([
    ['strong keys are linearizable', 'strong', ['1 put x a', '2 get x']],
    ['causal operations are causally consistent', 'causal', ['1 put x a', '1 put y b', '2 get y b', '2 get x']],
    ['monotonic reads never go back', 'monotonic-reads', ['1 put x a', '1 put x b', '2 get x b', '2 get x a']],
    ['a session reads its writes', 'read-your-writes', ['1 put x a', '1 get x']],
    [ORDER, 'causal', ['1 put x a', '2 put x b', '3 get x a']],
  ] as const)('rejects a stale last read: %s', (name, level, steps) => {
    const check = (log: Logged[]): unknown => CHECKS[name]?.({ ...EMPTY, log });
    expect(check(logOf(level, steps.slice(0, -1)))).toBe(true);
    expect(check(logOf(level, steps))).toBeTypeOf('string');
  });
});
