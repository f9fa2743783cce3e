/** `npm run test:release`: runs every step in its full form, one after another. */
import { createHash } from 'node:crypto';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { readCommitted } from '../hygiene.ts';
import { ROOT } from '../workspace.ts';
import { readPassed, runRemaining } from './checkpoint.ts';
import { orUsageError, selectSteps } from './selection.ts';
import { exitOnSignals, runStep } from './step.ts';
import { releaseSteps } from './steps.ts';
import { printSummary } from './summary.ts';

const HELP = `Usage: npm run test:release -- [STEP ...] [OPTIONS]

Runs every check, test, example, simulation and benchmark workload in its full form. This takes hours.
Run it again to resume: a step that has passed is not repeated until a file of the repository changes.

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

const sources = createHash('sha1');
for (const { path, text } of readCommitted()) sources.update(`${path}\0${text}\0`);
const checkpoint = join(ROOT, 'dist', 'test-release', `${sources.digest('hex')}.json`);
if (values.restart) rmSync(checkpoint, { force: true });
const passed = readPassed(checkpoint);

if (values.list) for (const { name } of steps) console.log(`${name in passed ? 'passed' : 'to run'}  ${name}`);
else {
  exitOnSignals();
  console.log(`${steps.filter(({ name }) => name in passed).length} of ${steps.length} steps have already passed.`);
  printSummary(await runRemaining(steps, checkpoint, runStep), 'Run the command again to repeat only those steps.');
}
