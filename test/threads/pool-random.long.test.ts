/** Compares the pool with plain calls, while threads fail and tasks are cancelled, time out or take long. */
import { setTimeout as sleep } from 'node:timers/promises';
import { setEnvironmentData } from 'node:worker_threads';
import * as fc from 'fast-check';
import type { System } from 'troupe';
import { expect, it } from 'vitest';
import { repetitions } from '../repetitions.ts';
import { until } from '../until.ts';
import { Forwarder, type Job, job, perform, WORDS } from './fixtures/random-jobs.ts';
import { otherJob } from './fixtures/random-jobs-again.ts';
import { running } from './running.ts';

interface Call extends Omit<Job, 'id'> {
  readonly route: 'main' | 'other module' | 'worker node';
  /** An endless job is cancelled once it has started, unless it has a time limit. */
  readonly stop?: 'cancel now' | 'cancel soon' | 'time limit' | undefined;
}

const KEYS = ['id', 'name', 'items', 'at', ...Array.from({ length: 40 }, (_, n) => `key${n}`)];
const { ordinary } = fc.letrec((tie) => ({
  ordinary: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(fc.integer(), fc.string(), fc.date({ noInvalidDate: true }), fc.uint8Array(), fc.constant(undefined)),
    fc.array(tie('ordinary'), { maxLength: 4 }),
    fc.dictionary(fc.constantFrom(...KEYS), tie('ordinary'), { maxKeys: 6, noNullPrototype: true }),
  ),
}));
const large = fc
  .tuple(fc.constantFrom(4_090, 32_700, 300_000, 524_270, 600_000), fc.nat(30), fc.boolean())
  .map(([size, more, isText]) =>
    isText ? 'x'.repeat(size + more) : { text: 'y'.repeat(size), bytes: new Uint8Array(1_200 * more) },
  );
const value = fc.oneof({ weight: 40, arbitrary: ordinary }, large);
const route = fc.constantFrom('main', 'main', 'other module', 'worker node');
const localRoute = fc.constantFrom('main', 'other module');

const healthy: fc.Arbitrary<Call> = fc.record({
  kind: fc.constantFrom('returns', 'returns', 'returns', 'resolves', 'throws', 'sleeps'),
  value,
  route,
});
/** Each of these may cost a new thread. */
const faulty: fc.Arbitrary<Call> = fc.oneof(
  fc.record({ kind: fc.constantFrom('exits', 'strays', 'leaves an error'), value, route }),
  fc.record({ kind: fc.constant('endless'), value, route: localRoute, stop: fc.constantFrom(undefined, 'time limit') }),
);
const cancelled: fc.Arbitrary<Call> = fc.record({
  kind: fc.constantFrom('returns', 'sleeps'),
  value,
  route: localRoute,
  stop: fc.constantFrom('cancel now', 'cancel soon'),
});
const long: fc.Arbitrary<Call> = fc.record({ kind: fc.constant('long'), value, route });

/** Long jobs leave one thread free, and end only after all others. */
const scenario = fc.integer({ min: 1, max: 3 }).chain((threads) =>
  fc.record({
    threads: fc.constant(threads),
    isWarm: fc.boolean(),
    callers: fc.constantFrom(1, 16, 2_000),
    calls: fc
      .tuple(
        fc.array(healthy, { minLength: 300, maxLength: 1_500, size: 'max' }),
        fc.array(faulty, { minLength: 3, maxLength: 5 }),
        fc.array(cancelled, { minLength: 10, maxLength: 20 }),
        fc.array(long, { maxLength: threads - 1 }),
      )
      .map((groups) => groups.flat())
      .chain((calls) => fc.shuffledSubarray(calls, { minLength: calls.length })),
  }),
);

async function outcomeOf(call: () => unknown): Promise<unknown> {
  try {
    return { result: await call() };
  } catch (thrown) {
    const { code, name, message, cause } = thrown as Error & { code?: string };
    return code ?? { name, message, cause };
  }
}

async function submit(
  system: System,
  { kind, value, route, stop }: Call,
  id: number,
  words: Int32Array,
): Promise<unknown> {
  const controller = new AbortController();
  const options = { signal: controller.signal, ...(stop === 'time limit' && { hangTimeout: 100 }) };
  const outcome = outcomeOf(() =>
    system.compute(route === 'main' ? job : otherJob, { id, kind, value } as never, options),
  );
  if (stop === 'cancel soon') await sleep(id % 3);
  else if (stop === undefined && kind === 'endless') await until(() => Atomics.load(words, id) > 0);
  else if (stop !== 'cancel now') return await outcome;
  controller.abort();
  return await outcome;
}

async function expectedOf({ kind, value, stop }: Call, id: number, actual: unknown): Promise<unknown> {
  if (kind === 'exits' || kind === 'strays' || stop === 'time limit') return 'TROUPE_COMPUTE_LOST';
  const isCancelled = stop === 'cancel soon' ? typeof actual === 'string' : stop === 'cancel now' || kind === 'endless';
  return isCancelled ? 'TROUPE_COMPUTE_CANCELLED' : await outcomeOf(() => perform({ id, kind, value }));
}

it('gives each task the outcome of a plain call, and runs none twice', { timeout: 600_000 }, async () => {
  const property = fc.property(scenario, async ({ threads, isWarm, callers, calls }) => {
    const words = new Int32Array(new SharedArrayBuffer(4 * (calls.length + 1)));
    setEnvironmentData(WORDS, words);
    const compute = isWarm ? { threads, threadsMin: threads } : { threads };
    await using run = await running({ nodes: 1, askTimeout: 600_000, compute });
    const { system } = run;
    const forwarder = await system.spawn(Forwarder, undefined, { node: 'n1' });
    const outcomes: Promise<unknown>[] = [];
    async function caller(): Promise<void> {
      while (outcomes.length < calls.length) {
        const call = calls[outcomes.length]!;
        const id = outcomes.length + 1;
        const forward = (): unknown => forwarder.ask.run({ id, kind: call.kind, value: call.value } as never);
        outcomes.push(call.route === 'worker node' ? outcomeOf(forward) : submit(system, call, id, words));
        if (call.kind !== 'long') await outcomes.at(-1);
      }
    }
    await Promise.all(Array.from({ length: callers }, caller));
    Atomics.store(words, 0, 1);
    Atomics.notify(words, 0);
    for (const [index, actual] of (await Promise.all(outcomes)).entries()) {
      const [call, id] = [calls[index]!, index + 1];
      expect(actual, `job ${id} (${call.kind})`).toEqual(await expectedOf(call, id, actual));
      expect(call.stop?.startsWith('cancel') ? [0, 1] : [1], `starts of job ${id}`).toContain(words[id]);
    }
    expect(system.counters().get('main')).toMatchObject({ tasksWaiting: 0, tasksRunning: 0 });
  });
  await fc.assert(property, { numRuns: repetitions(12), endOnFailure: true });
});
