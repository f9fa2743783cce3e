/** A Vitest reporter that keeps the latest time of each test file, for `npm run test:split`. */
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Reporter, TestModule, Vitest } from 'vitest/node';
import { ROOT, readJson } from '../workspace.ts';
import type { TestTimes } from './tiers.ts';

const PATH = join(ROOT, 'dist', 'test-times.json');

export const readTimes = (): TestTimes => (existsSync(PATH) ? readJson(PATH) : {});

export default class TimesReporter implements Reporter {
  private isPartial = false;

  onInit({ config }: Vitest): void {
    this.isPartial = config.testNamePattern !== undefined;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    if (this.isPartial) return;
    const times = { ...readTimes() };
    for (const module of modules) {
      const isLeftOut = [...module.children.allTests('skipped')].some(({ tags }) => tags.includes('full'));
      if (module.state() !== 'passed' || isLeftOut) continue;
      const { collectDuration, duration } = module.diagnostic();
      times[module.relativeModuleId] = Math.round(collectDuration + duration) / 1_000;
    }
    mkdirSync(dirname(PATH), { recursive: true });
    // Another run may read the file concurrently.
    writeFileSync(`${PATH}.${process.pid}`, JSON.stringify(times, undefined, 2));
    renameSync(`${PATH}.${process.pid}`, PATH);
  }
}
