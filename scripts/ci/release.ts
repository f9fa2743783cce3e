/** `npm run test:release`: runs every step in its full form. The simulations run beside the tests. */
import { rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readCommitted } from '../verify/hygiene.ts';
import { ROOT } from '../workspace.ts';
import { Checkpoint } from './checkpoint.ts';
import { orUsageError, selectSteps } from './selection.ts';
import { exitOnSignals, runStep, type Step, type Tally } from './step.ts';
import { releaseSteps } from './steps.ts';
import { printSummary } from './summary.ts';

const HELP = `Usage: npm run test:release -- [STEP ...] [OPTIONS]

Runs every check, test, example, simulation and benchmark workload in its full form. This takes hours.
Run it again to resume: a step that has passed is not repeated until a file changes, other than another step's test.

  STEP        runs only the steps whose names start with this, such as "long: test/raft"
  --seeds N   the seeds of each simulation (default: 20 times those of CI)
  --list      prints the steps and whether each has passed, and runs nothing
  --restart   forgets which steps have passed
  --help      prints this text`;

const { values, positionals } = orUsageError(() =>
  parseArgs({
    allowPositionals: true,
    options: {
      seeds: { type: 'string' },
      list: { type: 'boolean' },
      restart: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  }),
);
if (values.help) {
  console.log(HELP);
  process.exit();
}
const steps = orUsageError(() => {
  const { seeds } = values;
  if (seeds !== undefined && !/^[1-9]\d*$/.test(seeds))
    throw new Error(`Expected --seeds to be a positive integer, got ${seeds}.`);
  return selectSteps(releaseSteps(seeds === undefined ? undefined : Number(seeds)), positionals);
});

const folder = join(ROOT, 'dist', 'test-release');
if (values.restart) rmSync(folder, { recursive: true, force: true });
const checkpoint = new Checkpoint(folder, readCommitted());
const tallies = new Map<string, Tally>();

if (values.list)
  for (const step of steps) console.log(`${checkpoint.hasPassed(step) ? 'passed' : 'to run'}  ${step.name}`);
else {
  exitOnSignals();
  console.log(
    `${steps.filter((step) => checkpoint.hasPassed(step)).length} of ${steps.length} steps have already passed.`,
  );
  // One sequence for each CPU core shares this iterator.
  const background = steps.filter((step) => step.isBackground).values();
  await Promise.all([
    runAll(
      steps.filter((step) => !step.isBackground && !step.runsAlone),
      runStep,
    ),
    ...Array.from({ length: availableParallelism() }, () => runAll(background, runHeld)),
  ]);
  await runAll(
    steps.filter((step) => step.runsAlone),
    runStep,
  );
  printSummary(tallies, 'Run the command again to repeat only those steps.');
}

async function runAll(sequence: Iterable<Step>, run: (step: Step) => Promise<Tally>): Promise<void> {
  for (const step of sequence) tallies.set(step.name, await checkpoint.resume(step, run));
}

/** Prints the step's output in one piece when it has finished. */
async function runHeld(step: Step): Promise<Tally> {
  const output: string[] = [];
  const tally = await runStep(step, (text) => void output.push(text));
  process.stdout.write(output.join(''));
  return tally;
}
