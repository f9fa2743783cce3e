/** The part of `.ci/run` that follows installation. Runs every step, even after a failure, and prints the totals. */
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readTimes, updateTimes } from '../test/times.ts';
import { readCommitted } from '../verify/hygiene.ts';
import { ROOT } from '../workspace.ts';
import { hashOfExperimental, isExperimental } from './lanes.ts';
import { orUsageError, selectSteps } from './selection.ts';
import { exitOnSignals, type Output, runStep, type Step, type Tally } from './step.ts';
import { planSteps, REPORTS, WARM_CACHES } from './steps.ts';
import { printSummary } from './summary.ts';

const HELP = `Usage: .ci/run [STEP ...] [OPTIONS]

Installs the workspace, and runs the steps of CI. The installation lists the missing system packages, or installs them if
CI=true. With arguments, the script reuses an installed workspace. Unless a STEP selects them, the experimental steps run only if
their folders have changed since they were last recorded.

  STEP                runs only the steps whose names start with this, such as verify, core or "example: shop"
  --all               runs the experimental steps in any case
  --record            writes the times of the steps and test files that pass to scripts/test/times.json
  --install-packages  installs the missing servers and tools with apt-get
  --list              prints the names of the steps, and runs nothing
  --help              prints this text`;

const { values, positionals } = orUsageError(() =>
  parseArgs({
    allowPositionals: true,
    options: {
      'install-packages': { type: 'boolean' },
      all: { type: 'boolean' },
      record: { type: 'boolean' },
      list: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
      // The results of installation, and the seconds that it took.
      passed: { type: 'string', default: '0' },
      failed: { type: 'string', multiple: true, default: [] },
      elapsed: { type: 'string', default: '0' },
    },
  }),
);
if (values.help) {
  console.log(HELP);
  process.exit();
}
const failures = values.failed.map((what) => ({ what, why: 'Its output is at the start of the log.' }));
const tallies = new Map<string, Tally>([['installation', { passed: Number(values.passed), failures }]]);
const cpuTimes = new Map<string, number>();

/** CI kills a run after 90 minutes and loses its results, so stop before that. */
const RUN_SECONDS = 87 * 60 - Number(values.elapsed);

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

exitOnSignals();
if (positionals.length === 0 && !values.list) await Promise.all(WARM_CACHES.map((step) => runHeld([step])));
printHeld();
const plan = planSteps({ isRecording: values.record === true });
const planned: Step[] = Object.values(plan).flat(2);
const experimental = hashOfExperimental(readCommitted());
const skipsExperimental = !values.all && positionals.length === 0 && experimental === readTimes().experimental;
const selected = orUsageError(() => selectSteps(planned, positionals)).filter(
  (step) => !(skipsExperimental && isExperimental(step)),
);
if (values.list) {
  console.log(selected.map(({ name }) => name).join('\n'));
  process.exit();
}
if (skipsExperimental) console.log('\nThe experimental services have not changed, so their lane is left out.');
const only = (steps: readonly Step[]): Step[] => steps.filter((step) => selected.includes(step));

// Remove the reports of an earlier run, so that they are not counted again.
rmSync(join(ROOT, REPORTS), { recursive: true, force: true });
mkdirSync(join(ROOT, REPORTS), { recursive: true });
// Two sequences share this iterator. The second begins when the build has finished.
const simulations = only(plan.simulations).values();
const building = runHeld(only(plan.build));
const simulating = Promise.all([runHeld(simulations), building.then(() => runHeld(simulations))]);
await Promise.all([runLive(only(plan.tests)), building]);
printHeld();
await Promise.all(plan.last.map(only).map((steps, index) => (index === 0 ? runLive(steps) : runHeld(steps))));
printHeld();
await simulating;
printHeld();
if (values.record) record();
printSummary(tallies, "To repeat a step, run .ci/run 'NAME'.");

async function run(step: Step, output: Output | undefined): Promise<void> {
  const secondsLeft = Math.max(0, Math.floor(RUN_SECONDS - performance.now() / 1_000));
  const limited = { ...step, timeoutSeconds: Math.min(step.timeoutSeconds, secondsLeft) };
  tallies.set(step.name, await runStep(limited, output, (seconds) => cpuTimes.set(step.name, Math.round(seconds))));
}

/** The test steps have already recorded their files. */
function record(): void {
  const hasPassed = ({ name, missing }: Step): boolean =>
    missing === undefined && tallies.get(name)?.failures.length === 0;
  updateTimes((times) => {
    const steps = planned
      .filter(({ timedFiles }) => timedFiles === undefined)
      .map((step) => [step.name, hasPassed(step) ? cpuTimes.get(step.name) : times.steps[step.name]])
      .filter(([, seconds]) => seconds !== undefined);
    return {
      steps: Object.fromEntries(steps),
      ...(planned.filter(isExperimental).every(hasPassed) && { experimental }),
    };
  });
}
