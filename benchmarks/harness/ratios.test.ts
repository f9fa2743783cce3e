import { expect, test } from 'vitest';
import { casesOf, HEADLINES } from '../workloads/headlines.ts';
import type { SuiteName } from '../workloads/workload.ts';
import { ratioChart } from './ratio-chart.ts';
import { compare, ratiosSection, unmeasured } from './ratios.ts';
import type { Document } from './result.ts';

function run(suite: SuiteName, workloads: Record<string, Record<string, number>>): Document {
  const results = Object.entries(workloads).flatMap(([workload, medians]) =>
    Object.entries(medians).map(([subject, median]) => {
      return { suite, workload, subject, unit: '', min: median, median, max: median, samples: 3 };
    }),
  );
  return { machine: {} as Document['machine'], results };
}

const LOCAL = run('local', { 'ping-pong': { troupe: 80, 'troupe:async': 5, erlang: 10 } });
const DHT = run('dht', { 'get-64': { troupe: 10, redis: 1 }, 'get-1': { troupe: 1, redis: 10 } });

test('shows the ordinary case beside the best one', () => {
  expect(ratiosSection(compare([LOCAL]), '')).toContain(
    '| Ping-pong on one thread | Erlang | **8×** (8–8×) synchronous handlers | **0.5×** (0.5–0.5×) async handlers |',
  );
});

test('shows the range of the runs, and marks a range that includes 1', () => {
  const runs = [9, 12, 15].map((troupe) => run('dht', { 'get-1': { troupe, redis: 10 } }));
  expect(ratiosSection(compare(runs), '')).toMatch(/\*\*≈1.2×\*\* \(0.9–1.5×\).*\n≈ The range includes 1/s);
  expect(ratioChart(compare(runs))).toContain('>≈1.2×<');
  expect(ratiosSection(compare(runs.slice(1)), '')).not.toContain('≈');
});

test('takes the range of a single run from its samples', () => {
  const results = DHT.results.map((result) => ({ ...result, min: result.median / 2, max: result.median * 2 }));
  expect(compare([{ ...DHT, results }])[0]?.best).toMatchObject({ min: 2.5, value: 10, max: 40 });
});

test('inverts the ratio of a duration, so that a slower start is below 1', () => {
  const [start] = compare([run('spawn', { 'first-reply': { troupe: 400, piscina: 200 } })]);
  expect(start?.ordinary?.value).toBe(0.5);
});

test('marks a peer that is behind sockets while Troupe is not, and explains the mark', () => {
  expect(ratiosSection(compare([DHT]), '')).toMatch(/\| Redis † \|.*\n† The peer is a server behind/s);
  expect(ratiosSection(compare([LOCAL]), '')).not.toContain('†');
});

test('does not compare subjects of different runs, and lists what is missing', () => {
  const runs = [run('dht', { 'get-1': { troupe: 1 } }), run('dht', { 'get-1': { redis: 1 } }), LOCAL];
  expect(compare(runs).map(({ title }) => title)).toEqual(['Ping-pong on one thread']);
  expect(unmeasured(runs)).toHaveLength(HEADLINES.flatMap(casesOf).length - 2);
  expect(unmeasured(runs)).toContain('dht --headline --workload get-1');
});

test('draws ten times faster and ten times slower equally far from 1×', () => {
  const chart = ratioChart(compare([DHT]));
  const lastX = (pattern: RegExp) => Number([...chart.matchAll(pattern)].at(-1)?.[1]);
  const parity = lastX(/class="parity" d="M(\d+)/g);
  const faster = lastX(/<circle class="best" cx="(\d+)/g) - parity;
  expect(faster).toBeGreaterThan(100);
  expect(parity - lastX(/<path class="ordinary" d="M(\d+)/g)).toBe(faster);
});
