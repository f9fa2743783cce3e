import type { NodeId } from '@troupe/protocol';
import { expect, it } from 'vitest';
import { callsAfter } from './state-copies.ts';

const latest = (sequences: Record<string, number>) => new Map(Object.entries(sequences));
const call = (from: string, sequence: number) => ({ from: from as NodeId, sequence });

it('finds the calls that another state lacks, also after their origin has restarted', () => {
  const calls = [call('a', 51), call('c', 4), call('b', 8), call('a', 0), call('a', 1)];
  const after = (theirs: Record<string, number>) => callsAfter(latest(theirs), latest({ a: 50, b: 7 }), calls);
  expect(after({ a: 50, b: 7 })).toEqual(calls);
  expect(after({ a: 0, b: 7, c: 4 })).toEqual([call('b', 8), call('a', 1)]);
  expect(after({ a: 1, b: 8, c: 4 })).toEqual([]);
});

it('rejects a state with as many calls, if it has the first call of a restarted origin in place of another', () => {
  expect(callsAfter(latest({ a: 0, b: 6 }), latest({ a: 50, b: 7 }), [])).toBeUndefined();
});
