import { performance } from 'node:perf_hooks';
import { expect, it, onTestFinished, vi } from 'vitest';
import { hash } from './fixtures/tasks.ts';
import { running } from './running.ts';

it('warns once if many quick tasks wait for a thread without batches', async () => {
  await using run = await running({ compute: { threads: 1 } });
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
