/** What CI runs, listed from what the repository has: a new example or suite is run without being added here. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKS } from '../checks.ts';
import { TOOL_ENV } from '../run-tool.ts';
import { ROOT, readJson } from '../workspace.ts';
import type { Step, Tally } from './step.ts';
import { REPORT_VARIABLE, type TestReport } from './test-reporter.ts';

export const REPORTS = 'dist/ci';
const TEST_REPORT = join(ROOT, REPORTS, 'tests.json');

const NOTHING: Tally = { passed: 0, failures: [] };

export function listSteps(): Step[] {
  return [...checkSteps(), testStep(), buildStep(), ...exampleSteps(), ...simulationSteps(), ...benchmarkSteps()];
}

function checkSteps(): Step[] {
  const names = CHECKS.map((check) => check.name).filter((name) => name !== 'tests');
  return names.map((name) => ({
    name: `verify: ${name}`,
    command: ['node', 'scripts/verify.ts', name],
    timeoutSeconds: 120,
  }));
}

function testStep(): Step {
  return {
    name: 'tests',
    command: ['npm', 'test', '--', '--reporter=default', '--reporter=./scripts/ci/test-reporter.ts'],
    // They take 13 minutes on two fast cores, and 25 on two slow ones.
    timeoutSeconds: 2_700,
    env: { [REPORT_VARIABLE]: TEST_REPORT },
    count: () => (existsSync(TEST_REPORT) ? countTests(readJson(TEST_REPORT)) : NOTHING),
  };
}

/** A file that was running when the tests were cut off is a failure of its own. */
export function countTests({ passed, failures, skipped, running }: TestReport): Tally {
  const cutOff = running.map((file) => ({ what: file, why: 'It was running when the tests were ended.' }));
  return { passed, failures: [...failures, ...cutOff], skipped };
}

function buildStep(): Step {
  return { name: 'build, pack, publint, attw, install', command: ['npm', 'run', 'build'], timeoutSeconds: 300 };
}

/** What it promises, on two cores. */
const MAIN_JOB_SECONDS = 60;

function exampleSteps(): Step[] {
  const folder = join(ROOT, 'examples');
  const examples = readdirSync(folder).filter((name) => existsSync(join(folder, name, 'main.ts')));
  return examples.sort().map((name) => ({
    name: `example: ${name}`,
    // The main job is run by its own command, so that this is proven too.
    ...(name === 'index-words'
      ? { command: ['npm', 'start'], timeoutSeconds: MAIN_JOB_SECONDS }
      : { command: ['node', `examples/${name}/main.ts`], timeoutSeconds: 120 }),
  }));
}

/** Every simulation there is, seed by seed; those of cores also state by state, where they say how far. */
function simulationSteps(): Step[] {
  const folder = join(ROOT, 'examples');
  const files = readdirSync(folder)
    .map((name) => `examples/${name}/simulation.ts`)
    .filter((file) => existsSync(join(ROOT, file)));
  const packaged = listedSteps('simulations', ['npx', 'troupe', 'sim', '--list', '--json'], (listed) => {
    const { protocols } = JSON.parse(listed) as { readonly protocols: readonly { readonly name: string }[] };
    return protocols.flatMap(({ name }) => simulated(name, true));
  });
  const isExplored = (file: string) => readFileSync(join(ROOT, file), 'utf8').includes('exploration:');
  return [...packaged, ...files.sort().flatMap((file) => simulated(file, isExplored(file)))];
}

function simulated(subject: string, isExplored: boolean): Step[] {
  const troupe = (command: string, ...args: readonly string[]): Step => ({
    name: `troupe ${[command, ...args].join(' ')}`,
    command: ['npx', 'troupe', command, ...args],
    timeoutSeconds: 180,
  });
  return [troupe('sim', subject, '--seeds', SEEDS), ...(isExplored ? [troupe('explore', subject)] : [])];
}

/** Seeds of each simulation. */
const SEEDS = '1000';

function benchmarkSteps(): Step[] {
  return listedSteps('benchmarks', ['node', 'benchmarks/run.ts', '--list'], (listed) =>
    [...listed.matchAll(/^suite (\S+)/gm)].map(([, suite]) => ({
      name: `benchmark: ${suite}`,
      command: ['npm', 'run', 'bench', '--', `${suite}`, '--quick', '--json', `${REPORTS}/bench-${suite}.json`],
      timeoutSeconds: 240,
    })),
  );
}

const LISTING_SECONDS = 60;

/** A step for each thing that a program lists. Where it fails, hangs, or lists nothing, it is a step itself, that fails. */
export function listedSteps(name: string, command: Step['command'], read: (listed: string) => Step[]): Step[] {
  const [program, ...args] = command;
  const { status, stdout } = spawnSync(program, args, {
    cwd: ROOT,
    env: TOOL_ENV,
    encoding: 'utf8',
    timeout: LISTING_SECONDS * 1_000,
    killSignal: 'SIGKILL',
  });
  const steps = status === 0 ? read(stdout) : [];
  return steps.length > 0 ? steps : [{ name, command, timeoutSeconds: LISTING_SECONDS, count: () => NOTHING }];
}
