/** Lets a long run of steps resume. */
import { existsSync, mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { readJson } from '../workspace.ts';
import type { Step, Tally } from './step.ts';

/** Runs the steps that the file does not record as passed, and adds each one that passes. Returns all results. */
export async function runRemaining(
  steps: readonly Step[],
  path: string,
  run: (step: Step) => Promise<Tally>,
): Promise<Map<string, Tally>> {
  const passed = readPassed(path);
  const tallies = new Map<string, Tally>();
  mkdirSync(dirname(path), { recursive: true });
  for (const step of steps) {
    const tally = passed[step.name] ?? (await run(step));
    tallies.set(step.name, tally);
    // A step that was skipped runs again, because its server may have been installed since.
    if (tally.failures.length > 0 || tally.passed === 0) continue;
    passed[step.name] = tally;
    writeFileSync(`${path}.new`, JSON.stringify(passed));
    renameSync(`${path}.new`, path);
  }
  return tallies;
}

export function readPassed(path: string): Record<string, Tally> {
  return existsSync(path) ? readJson(path) : {};
}
