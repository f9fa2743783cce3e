import { performance } from 'node:perf_hooks';
import { expect, it, onTestFinished, vi } from 'vitest';
import { hash } from './fixtures/tasks.ts';
import { running } from './running.ts';

it('warns once if many quick tasks wait for a thread without batches (batchesTasks)', async () => {
  await using run = await running({ defaults: undefined, compute: { threads: 1 } });
  const warnings = () => run.log.filter(({ fields }) => fields['supersededDefault'] === 'batchesTasks');
  // With a clock that stands still, every task is quick.
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
  const submit = (length: number) => Promise.all(Array.from({ length }, (_, n) => run.system.compute(hash, `${n}`)));
  await submit(100);
  expect(warnings()).toHaveLength(0);
  await submit(1_000);
  expect(warnings()).toHaveLength(1);
});

it.each([
  ['0.3', ['TROUPE_COMPUTE_FULL']],
  ['0.4', []],
] as const)(
  'under the defaults of %s, 4,200 small tasks fail with %j (taskQueueByBytes)',
  async (defaults, expected) => {
    await using run = await running({ defaults, compute: { threads: 1 } });
    const codes = new Set<string>();
    await Promise.all(
      Array.from({ length: 4_200 }, (_, n) => run.system.compute(hash, `${n}`).catch(({ code }) => codes.add(code))),
    );
    expect([...codes]).toEqual(expected);
  },
);
