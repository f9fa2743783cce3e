/**
 * Runs the benchmarks: parses options, runs the child processes one at a time, and writes the tables and the JSON file.
 * A failing subject is reported and sets the exit code to 1, but does not stop the others. SIGINT and SIGTERM
 * stop the current workload, and the finished ones are still reported.
 */
import { closeSync, existsSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { loadSubjects } from '../subjects/registry.ts';
import type { Subject } from '../subjects/subject.ts';
import { SUITES } from '../workloads/suites.ts';
import { estimate } from './estimate.ts';
import { watchInterrupt } from './interrupt.ts';
import { describeMachine } from './machine.ts';
import { type Effort, effortOf, figure } from './measure.ts';
import { type Options, parseOptions, USAGE } from './options.ts';
import { heats, type Job, plan } from './plan.ts';
import { Progress } from './progress.ts';
import { notes, suiteTable } from './report.ts';
import { type Findings, type Result, toDocument } from './result.ts';
import { type JobResult, runJob } from './runner.ts';
import { summarize } from './statistics.ts';
import { Turns } from './turns.ts';

/** The external dependencies of a run, which tests replace. */
export interface World {
  readonly load: typeof loadSubjects;
  readonly run: (job: Job, effort: Effort, turns: Turns, signal: AbortSignal) => Promise<JobResult>;
  readonly print: (text: string) => void;
  readonly warn: (text: string) => void;
}

const LINE_CHARACTERS_MAX = 160;
/** The fraction of steal time above which a warning is printed. Less is normal on a shared machine. */
const STOLEN_MAX = 0.05;

const WORLD: World = {
  load: loadSubjects,
  run: (job, effort, turns, signal) => runJob(job, effort, turns, undefined, signal),
  print: console.log,
  warn: console.error,
};

/** Returns the exit code. */
export async function bench(argv: readonly string[], world: World = WORLD): Promise<number> {
  let options: Options;
  try {
    options = parseOptions(argv);
  } catch (error) {
    return usageError(error, world);
  }
  if (options.help) return succeedWith(USAGE, world);
  const { subjects, broken } = await world.load();
  for (const { name, reason } of broken) world.warn(`FAILED ${name}: cannot be loaded: ${reason}`);
  let jobs: readonly Job[];
  try {
    jobs = plan(options, subjects);
  } catch (error) {
    return usageError(error, world);
  }
  if (options.list) return succeedWith(listing(options, subjects), world);
  const unwritable = options.json === undefined ? undefined : whyNotWritable(options.json);
  if (unwritable !== undefined) return usageError(unwritable, world);
  using interrupt = watchInterrupt();
  const failed = await measureAll(jobs, options, subjects, world, interrupt.signal);
  if (interrupt.signal.aborted) return 128 + constants.signals[interrupt.signal.reason as NodeJS.Signals];
  return failed + broken.length === 0 ? 0 : 1;
}

async function measureAll(
  jobs: readonly Job[],
  options: Options,
  subjects: readonly Subject[],
  world: World,
  signal: AbortSignal,
): Promise<number> {
  const machine = describeMachine(options.quick);
  const findings: Findings = { results: [], failures: [], warnings: [] };
  const skipped = subjects.flatMap((subject) => {
    const reason = jobs.some((job) => job.subject === subject) ? subject.unavailable?.() : undefined;
    return reason === undefined ? [] : [{ subject, reason }];
  });
  const runnable = jobs.filter((job) => !skipped.some(({ subject }) => subject === job.subject));
  const progress = new Progress(heats(runnable).length, world.warn);
  const save = (): void => {
    if (options.json !== undefined)
      writeFileSync(options.json, `${JSON.stringify(toDocument(machine, findings.results), null, 2)}\n`);
  };
  const { cpu, cores, os, node, erl } = machine;
  world.warn(estimate(runnable, options));
  world.print(`${cpu}, ${cores} cores, ${os}, node ${node}, OTP ${erl ?? 'none'}`);
  for (const suite of options.suites) {
    const all = runnable.filter((candidate) => candidate.suite === suite);
    if (signal.aborted || (options.headline && all.length === 0)) continue;
    const started = performance.now();
    for (const heat of heats(all)) {
      const [job] = heat;
      progress.show(`${suite} ${job.workload.name} ${heat.map(({ subject }) => subject.name).join(', ')}`);
      // The subjects of a workload are compared, so they get the same effort.
      const effort = effortOf(options, (all.indexOf(job) + 1) / all.length, performance.now() - started);
      const turns = new Turns();
      const found: Findings = { results: [], failures: [], warnings: [] };
      await Promise.all(heat.map((each) => measureOne(each, world.run(each, effort, turns, signal), found)));
      if (signal.aborted) break;
      findings.results.push(...found.results);
      findings.failures.push(...found.failures);
      findings.warnings.push(...found.warnings);
      // Write after each workload, so that a run that is killed keeps its results too.
      save();
    }
    progress.clear();
    world.print(`\n${suiteTable(suite, findings.results, subjects, process.stdout.isTTY)}`);
    world.print(notes(suite, findings, subjects));
  }
  for (const { subject, reason } of skipped) world.print(`SKIPPED ${subject.name}: ${reason}`);
  if (signal.aborted) world.warn(`Interrupted by ${signal.reason}. Only the finished workloads are reported.`);
  else save();
  return findings.failures.length;
}

async function measureOne(
  { suite, subject, workload }: Job,
  running: Promise<JobResult>,
  { results, failures, warnings }: Findings,
): Promise<void> {
  try {
    const { outcomes, ...conditions } = await running;
    const measured = workload.results.map((result): Result => {
      const summary = summarize(outcomes.map((outcome) => figure(outcome, result)));
      return { suite, workload: result.name, subject: subject.name, unit: result.unit, ...summary };
    });
    results.push(...measured);
    for (const reason of disturbances(conditions))
      warnings.push({ suite, workload: workload.name, subject: subject.name, reason });
  } catch (error) {
    failures.push({ suite, workload: workload.name, subject: subject.name, reason: (error as Error).message });
  }
}

function* disturbances({ complaints: { lines, last }, stolen }: Omit<JobResult, 'outcomes'>): Generator<string> {
  if (lines > 0) yield `wrote ${lines} lines to stderr, the last: ${last.slice(0, LINE_CHARACTERS_MAX)}`;
  if (stolen > STOLEN_MAX)
    yield `the host of this machine took ${Math.round(stolen * 100)}% of its CPU time (steal time). Measure again.`;
}

/** Returns an error if the file cannot be written. Called before anything is measured. */
function whyNotWritable(file: string): Error | undefined {
  try {
    // Do not truncate an existing file or leave a new empty one behind.
    const isNew = !existsSync(file);
    closeSync(openSync(file, 'a'));
    if (isNew) rmSync(file);
    return undefined;
  } catch (error) {
    return new Error(`Expected --json to name a file that can be written, got ${file}: ${(error as Error).message}`);
  }
}

function listing(options: Options, subjects: readonly Subject[]): string {
  const lines = options.suites.flatMap((suite) => [
    `suite ${suite}`,
    ...SUITES[suite].flatMap((workload) => {
      const able = subjects.filter((subject) => subject.suites[suite]?.[workload.name] !== undefined);
      return [`  ${workload.name}: ${workload.about}`, `    ${able.map((subject) => subject.name).join(', ')}`];
    }),
  ]);
  return [
    ...lines,
    'subjects',
    ...subjects.map((subject) => `  ${subject.name} (${subject.kind}): ${subject.note}`),
  ].join('\n');
}

function usageError(error: unknown, world: World): number {
  world.warn(`${(error as Error).message}\n\n${USAGE}`);
  return 2;
}

function succeedWith(text: string, world: World): number {
  world.print(text);
  return 0;
}
