/** A Vitest reporter that keeps the latest time of each test file, and names those that are too slow for `npm test`. */
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Reporter, TestModule, Vitest } from 'vitest/node';
import { ROOT, readJson } from '../workspace.ts';
import { INTEGRATION, INTEGRATION_PATH, listTests, slowTests, type TestTimes } from './tiers.ts';

const PATH = join(ROOT, 'dist', 'test-times.json');

/** Twice the limit of a split, so that a slower machine does not name the files near that limit. */
const SECONDS_MAX = 5;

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
    const ran = new Set(modules.map(({ relativeModuleId }) => relativeModuleId));
    const slow = slowTests(listTests('quick', 'integration'), INTEGRATION, times, SECONDS_MAX).filter((path) =>
      ran.has(path),
    );
    if (slow.length === 0) return;
    console.log(`These files are too slow for npm test. Unless the machine was busy, add them to ${INTEGRATION_PATH}:`);
    for (const path of slow) console.log(`  ${path} (${times[path]} s)`);
  }
}
