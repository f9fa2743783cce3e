import { expect, test } from 'vitest';
import type { SuiteName } from '../workloads/workload.ts';
import { ratioChart } from './ratio-chart.ts';
import { compare, ratiosSection } from './ratios.ts';
import type { Result } from './result.ts';

function run(suite: SuiteName, workloads: Record<string, Record<string, number>>): Result[] {
  return Object.entries(workloads).flatMap(([workload, medians]) =>
    Object.entries(medians).map(([subject, median]) => {
      return { suite, workload, subject, unit: '', min: median * 0.9, median, max: median * 1.1, samples: 3 };
    }),
  );
}

const LOCAL = run('local', {
  'ping-pong': { troupe: 30, 'troupe:async': 5, erlang: 10 },
  counting: { troupe: 20, 'troupe:share': 900, erlang: 10 },
  'fork-join': { troupe: 1 },
  big: { troupe: 80, erlang: 10 },
});
const RAFT = run('raft', { 'put-durable-64': { troupe: 10, etcd: 1 }, 'put-durable-1': { troupe: 1, etcd: 10 } });

test('shows the lowest and the highest ratio of a suite, among the subjects of the headline', () => {
  expect(ratiosSection(compare(LOCAL))).toContain(
    '| Actors on one thread | Erlang | **0.5×** `ping-pong`, `troupe:async` | **8×** `big` |',
  );
});

test('marks a ratio whose samples overlap', () => {
  const close = compare(run('tasks', { 'cpu-10ms': { troupe: 11, piscina: 10 } }));
  expect(ratiosSection(close)).toMatch(/\*\*≈1.1×\*\*.*\n≈ The samples overlap/s);
  expect(ratioChart(close)).toContain('>≈1.1×<');
  expect(ratiosSection(compare(LOCAL))).not.toContain('≈');
});

test('inverts the ratio of a duration, so that a longer one is below 1', () => {
  const [threads] = compare(run('threads', { 'ping-pong-p50': { troupe: 400, messageport: 200 } }));
  expect(threads?.lowest.value).toBe(0.5);
});

test('marks a peer that is behind sockets while Troupe is not, and explains the mark', () => {
  expect(ratiosSection(compare(RAFT))).toMatch(/\| etcd † \|.*\n† The peer is a server behind/s);
  expect(ratiosSection(compare(LOCAL))).not.toContain('†');
});

test('draws ten times better and ten times worse equally far from 1×', () => {
  const chart = ratioChart(compare(RAFT));
  const lastX = (pattern: RegExp) => Number([...chart.matchAll(pattern)].at(-1)?.[1]);
  const parity = lastX(/class="parity" d="M(\d+)/g);
  const better = lastX(/<circle class="highest" cx="(\d+)/g) - parity;
  expect(better).toBeGreaterThan(100);
  expect(parity - lastX(/<path class="lowest" d="M(\d+)/g)).toBe(better);
});
