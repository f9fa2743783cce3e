/** The part of `.ci/run` that follows installation. Runs every step, even after a failure, and prints the totals. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ROOT } from '../workspace.ts';
import { describeFailures } from './failure.ts';
import { type Output, runStep, type Step } from './step.ts';
import { planSteps, REPORTS, WARM_CACHE } from './steps.ts';

const { values } = parseArgs({
  options: {
    passed: { type: 'string', default: '0' },
    failed: { type: 'string', multiple: true, default: [] },
    /** The seconds that installation took. */
    elapsed: { type: 'string', default: '0' },
  },
});
let passed = Number(values.passed);
/** The names of the steps that failed before this program started. */
const failedSteps = values.failed;
let failed = failedSteps.length;
const failures: string[] = [];
const skipped: string[] = [];

/** CI kills a run after 90 minutes and loses its results, so stop before that. */
const RUN_SECONDS = 87 * 60 - Number(values.elapsed);

// Remove the reports of an earlier run, so that they are not counted again.
rmSync(join(ROOT, REPORTS), { recursive: true, force: true });
mkdirSync(join(ROOT, REPORTS), { recursive: true });
/** Only one sequence prints as it runs. The output of the others follows it, so that they do not mix. */
const held: string[] = [];

async function runLive(steps: Iterable<Step>): Promise<void> {
  for (const step of steps) await run(step, undefined);
}

async function runHeld(steps: Iterable<Step>): Promise<void> {
  for (const step of steps) {
    const output: string[] = [];
    await run(step, (text) => void output.push(text));
    held.push(output.join(''));
  }
}

const printHeld = (): void => void process.stdout.write(held.splice(0).join(''));

await runLive([WARM_CACHE]);
const plan = planSteps();
// Two sequences share this iterator. The second begins when the build has finished.
const simulations = plan.simulations.values();
const building = runHeld(plan.build);
const simulating = Promise.all([runHeld(simulations), building.then(() => runHeld(simulations))]);
await Promise.all([runLive(plan.tests), building]);
printHeld();
await Promise.all(plan.last.map((steps, index) => (index === 0 ? runLive(steps) : runHeld(steps))));
printHeld();
await simulating;
printHeld();

async function run(step: Step, output: Output | undefined): Promise<void> {
  const secondsLeft = Math.max(0, Math.floor(RUN_SECONDS - performance.now() / 1_000));
  const limited = { ...step, timeoutSeconds: Math.min(step.timeoutSeconds, secondsLeft) };
  const tally = await runStep(limited, output);
  passed += tally.passed;
  failed += tally.failures.length;
  skipped.push(...(tally.skipped ?? []));
  if (tally.failures.length === 0) return;
  failedSteps.push(step.name);
  failures.push(describeFailures(step.name, tally.failures));
}

if (skipped.length > 0) console.log(`\nSkipped:\n    ${skipped.join('\n    ')}`);
// Print failures last, because a long log is often truncated to its end.
for (const failure of failures) console.log(`\n${failure}`);
if (failedSteps.length > 0) console.log(`\nFailed: ${failedSteps.join(', ')}`);
console.log(`\n${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
