/**
 * `npm run test:record [-- FILE ...]`: runs test files as CI does, and records their times. By default it runs the files
 * that have no time. It also removes the times of files that CI does not run.
 */
import { readTimes, updateTimes } from '../test/times.ts';
import { exitOnSignals, runStep, type Tally } from './step.ts';
import { testSteps } from './steps.ts';
import { printSummary } from './summary.ts';

const named = process.argv.slice(2);
const inCi = new Set(testSteps().flatMap(({ timedFiles = [] }) => timedFiles));
const unknown = named.filter((path) => !inCi.has(path));
if (unknown.length > 0) {
  console.error(`Expected the paths of test files that CI runs, got ${unknown.join(', ')}.`);
  process.exit(2);
}

exitOnSignals();
updateTimes(({ files }) => ({ files: Object.fromEntries(Object.entries(files).filter(([path]) => inCi.has(path))) }));
const { files } = readTimes();
const only = named.length > 0 ? named : [...inCi].filter((path) => !(path in files));
const tallies = new Map<string, Tally>();
for (const step of testSteps({ isRecording: true, only })) tallies.set(step.name, await runStep(step));
printSummary(tallies, 'The time of a file is recorded only if it passes.');
