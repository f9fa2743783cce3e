/** A Vitest reporter that records the time of each test file that has passed. */
import type { Reporter, TestModule } from 'vitest/node';
import { type FileTime, updateTimes } from './times.ts';

const rounded = (seconds: number): number => Math.round(10 * seconds) / 10;

export default class TimesReporter implements Reporter {
  onTestModuleEnd(module: TestModule): void {
    if (!module.ok()) return;
    const { collectDuration, duration } = module.diagnostic();
    // A file whose tests are all skipped runs no hook.
    const { cpuSeconds = collectDuration / 1_000 } = module.meta() as { readonly cpuSeconds?: number };
    const time: FileTime = [rounded((collectDuration + duration) / 1_000), rounded(cpuSeconds)];
    updateTimes(({ files }) => ({ files: { ...files, [module.relativeModuleId]: time } }));
  }
}
