import { expect, it } from 'vitest';
import { bottlenecksOf } from './bottlenecks.ts';
import { figuresOf, type PoolFigures } from './explanation.ts';
import { type ActorCalls, type NodeReading, noCalls } from './node-reading.ts';

/** A node's second, in which each of `count` actors had the same calls. */
function reading(node: string, active: number, count = 0, each: Partial<ActorCalls> = {}, syncs = 0): NodeReading {
  const calls = { ...noCalls(), calls: 100, stamped: 100, ...each };
  const actors = Array.from({ length: count }, (_, at) => ({ actor: `${node}/${at}`, definition: 'Shard', ...calls }));
  const handlers = actors.map((actor) => ({ ...actor, handler: 'add' }));
  const stores = syncs === 0 ? [] : [{ path: node, syncs, milliseconds: 950 }];
  return { node, elapsed: 1_000, active, cpu: 0, actorCount: count, handlers, actors, stores };
}

function findings(readings: NodeReading[], pool: PoolFigures | null = null) {
  const round = { seconds: 1, operationsPerSecond: 1, latencyP50Microseconds: 20_000, missingNodes: [], pool };
  return bottlenecksOf({ ...round, ...figuresOf(readings, String) });
}

const found = (readings: NodeReading[], pool: PoolFigures | null = null): string[] =>
  findings(readings, pool).map(({ kind, subjects }) => [kind, ...subjects].join(' '));

const main = reading('main', 100);
const busy = (node: string, count: number, syncs = 0) => reading(node, 990, count, { running: 900 / count }, syncs);

it('names nothing in an idle system', () => {
  expect(found([main, reading('n1', 200, 1, { running: 100 }), reading('n2', 10)])).toEqual([]);
});

it('blames no actor or node if the work is spread evenly', () => {
  expect(found([main, busy('n1', 1), busy('n2', 1)])).toEqual(['all-threads n1 n2']);
});

it('does not take a node that polls for one with work', () => {
  expect(found([main, busy('n1', 8), reading('n2', 900, 1, { calls: 10, running: 5 })])[0]).toBe('thread n1');
});

it('names the only worker, or its only actor', () => {
  expect([found([main, busy('n1', 8)]), found([main, busy('n1', 1)])]).toEqual([['thread n1'], ['actor n1/0']]);
});

it('tells the callers from actors on the main thread', () => {
  expect(found([reading('main', 990), reading('n1', 100, 1)])).toEqual(['callers main']);
  expect(found([busy('main', 4), reading('n1', 0)])).toEqual(['thread main']);
});

it('blames the disk only if its syncs are long and the thread is free', () => {
  expect(found([main, reading('n1', 100, 1, {}, 100)])).toEqual(['disk n1']);
  expect(found([main, reading('n1', 100, 1, {}, 5_000)])).toEqual([]);
  expect(found([main, busy('n1', 8, 100)])).toEqual(['thread n1']);
});

it('does not advise dividing an actor whose node mostly waits for the disk', () => {
  const waiting = (active: number, syncs: number) => [main, reading('n1', active, 1, { running: 150 }, syncs)];
  for (const readings of [waiting(870, 5_000), waiting(870, 100), waiting(990, 100)])
    expect(found(readings)).toEqual(['disk n1']);
  expect(findings(waiting(990, 5_000))).toMatchObject([{ text: expect.stringMatching(/--storage memory[^.]*\.$/) }]);
});

it('names the handler of a busy member of a protocol, which cannot be divided', () => {
  const [finding] = findings([main, reading('n1', 990, 1, { running: 900, isMember: true })]);
  expect(finding?.text).toContain('in the handler add');
  expect(finding?.text).not.toContain('divide');
});

it('blames an actor that its pending replies pause for most of the time', () => {
  expect(found([main, reading('n1', 50, 1, { paused: 950 })])).toEqual(['actor n1/0']);
  expect(found([main, reading('n1', 50, 1, { paused: 100 })])).toEqual([]);
});

it('blames an actor that awaits only if its messages queue up', () => {
  expect(found([main, reading('n1', 50, 1, { awaiting: 950, waited: 9_000 })])).toEqual(['actor n1/0']);
  expect(found([main, reading('n1', 50, 1, { awaiting: 950, waited: 10 })])).toEqual([]);
});

it('names a busy task pool', () => {
  const pool = { threads: 2, tasks: 100, busyShare: 0.95, meanMicroseconds: 19_000, waitMicroseconds: 50_000 };
  expect(found([main], pool)).toEqual(['pool']);
});
