import { describeFailures } from './failure.ts';
import type { Tally } from './step.ts';

/** Prints the totals of the steps, and sets the exit code. The last line is "N passed, N failed". */
export function printSummary(tallies: ReadonlyMap<string, Tally>, advice: string): void {
  const all = [...tallies.values()];
  const skipped = all.flatMap((tally) => tally.skipped ?? []);
  const failed = [...tallies].filter(([, { failures }]) => failures.length > 0);
  if (skipped.length > 0) console.log(`\nSkipped:\n    ${skipped.join('\n    ')}`);
  // Print failures last, because a long log is often truncated to its end.
  for (const [name, { failures }] of failed) console.log(`\n${describeFailures(name, failures)}`);
  if (failed.length > 0) console.log(`\nFailed: ${failed.map(([name]) => name).join(', ')}\n${advice}`);
  const passed = all.reduce((sum, tally) => sum + tally.passed, 0);
  console.log(`\n${passed} passed, ${all.flatMap((tally) => tally.failures).length} failed`);
  process.exitCode = failed.length === 0 ? 0 : 1;
}
