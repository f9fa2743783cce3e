/** Checks the results of a benchmark for each stock workload. A call of unknown outcome may take effect at any time. */

import { fingerprint } from '@troupe/protocol';
import type { MeasuredCalls } from './workload.ts';

/** Returns the numbers of the calls that succeeded. */
function acknowledged({ results, failures = [] }: MeasuredCalls): number[] {
  const failed = new Set(failures.map(({ n }) => n));
  return results.map((_, index) => index + 1).filter((n) => !failed.has(n));
}

/** Returns the numbers of the calls of unknown outcome, for one key or for all. */
const unknown = ({ failures = [] }: MeasuredCalls, key?: string): Set<unknown> =>
  new Set(failures.filter((call) => call.mayHaveEffect && (key ?? call.key) === call.key).map(({ n }) => n));

const resultsOf = (calls: MeasuredCalls): unknown[] => acknowledged(calls).map((n) => calls.results[n - 1]);

const everyCaller = async (
  { callers }: MeasuredCalls,
  check: (caller: MeasuredCalls['callers'][number]) => Promise<boolean>,
): Promise<boolean> => (await Promise.all(callers.map(check))).every(Boolean);

export async function checkRegister(calls: MeasuredCalls): Promise<boolean> {
  const value = await calls.ask('read');
  return calls.callers.some(({ last, count }) => count > 0 && last === value) || unknown(calls).has(value);
}

export const checkKeyValue = (calls: MeasuredCalls): Promise<boolean> =>
  everyCaller(calls, async ({ key, last, count }) => {
    const value = await calls.ask('get', key);
    return (value ?? null) === (count === 0 ? null : last) || unknown(calls, key).has(value);
  });

export async function checkCounter(calls: MeasuredCalls): Promise<boolean> {
  const total = await calls.ask('read');
  const least = acknowledged(calls).reduce((sum, n) => sum + n, 0);
  const most = [...unknown(calls)].reduce<number>((sum, n) => sum + (n as number), least);
  return typeof total === 'number' && total >= least && total <= most;
}

export async function checkSet(calls: MeasuredCalls): Promise<boolean> {
  const items = await calls.ask('read');
  if (!Array.isArray(items) && !(items instanceof Set)) return false;
  const [found, added] = [new Set<unknown>(items), new Set(acknowledged(calls))];
  return found.size === [...items].length && found.isSupersetOf(added) && found.isSubsetOf(added.union(unknown(calls)));
}

export const checkLog = (calls: MeasuredCalls): Promise<boolean> =>
  everyCaller(calls, async ({ key, last, count }) => {
    const tail = await calls.ask('poll', { key, offset: Math.max(0, count - 1) });
    const optional = unknown(calls, key);
    if (!Array.isArray(tail) || new Set(tail).size < tail.length) return false;
    // Each call of unknown outcome that took effect has moved one more value into the tail.
    const isShort = tail.length <= Math.min(count, 1) + optional.size;
    return isShort && tail.findLast((value) => !optional.has(value)) === (count === 0 ? undefined : last);
  });

export function checkUniqueIds(calls: MeasuredCalls): boolean {
  const ids = resultsOf(calls);
  return new Set(ids.map((id) => fingerprint(id))).size === ids.length;
}

export function checkConsensus(calls: MeasuredCalls): boolean {
  const [chosen, ...others] = new Set(resultsOf(calls));
  return others.length === 0 && (acknowledged(calls).includes(chosen as number) || unknown(calls).has(chosen));
}
