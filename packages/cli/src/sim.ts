/** `troupe sim`: runs a protocol, or a module of the user's, in the simulator, seed after seed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { isTroupeError } from '@troupe/protocol';
import {
  type BrokenPromise,
  drawAsHtml,
  drawForTerminal,
  readSchedule,
  replayInSandbox,
  SANDBOX_DEFAULTS,
  type SimulateOptions,
  type SimulateReport,
  STRATEGIES,
  type Strategy,
  simulate,
  type TerminalOptions,
  WORKERS_MAX,
  writeSchedule,
} from '@troupe/sim';
import type { SimulationName } from '@troupe/simulations';
import {
  commandAgain,
  failureText,
  inSandbox,
  inShell,
  loadSimulation,
  progressText,
  reportText,
  SIMULATION_NAMES,
  simulatedSeconds,
  storyOf,
} from '@troupe/simulations';
import { createLogUpdate } from 'log-update';
import { type Command, oneOf, parseWords, UsageError, wholeNumber } from './command.ts';
import { endedBy, endingSignal, exitCodeOf } from './ending-signal.ts';
import { assertWritable } from './output-file.ts';

const SEEDS_DEFAULT = 1_000;
/** Seeds and what is added to them stay below 2^32. */
const COUNT_MAX = 2 ** 31;
/** Below the longest delay of a Node.js timer. */
const SECONDS_MAX = 2_000_000;

const HELP = `Usage: troupe sim PROTOCOL|MODULE [--seeds N | --seed N | --replay FILE] [OPTION …]
       troupe sim --list [--json]

Runs a simulation under faults, once for each seed, until one breaks a property: then its schedule is made small, for a
minute at most, and shown, with the command that replays it. What the simulated code logs goes to standard error.

  --seeds N       How many seeds. Default ${SEEDS_DEFAULT}.
  --seconds S     Stops after this time, even if seeds remain. Without --seeds, it runs seeds until then.
  --from N        The first of them. Default 0.
  --seed N        That seed alone.
  --bug ID        With this defect put in: to see that it is found. Those of PROTOCOLs are in Troupe's repository alone.
  --strategy S    ${STRATEGIES.join(', ')}. Default mixed: every fourth seed by priorities (PCT), the others evenly.
  --replay FILE   Runs a schedule that --schedule has written, in the place of seeds.
  --schedule FILE Writes the failure's schedule, made small, there.
  --html FILE     Writes its space-time diagram there, as one page that needs nothing else.
  --workers N     Threads. Default: one a core.
  --stall S       Seconds after which an event is taken for one that never ends. Default ${SANDBOX_DEFAULTS.stallMilliseconds / 1_000}.
  --memory MB     What a thread may use of the heap. Default ${SANDBOX_DEFAULTS.heapMegabytes}.
  --list          The protocols that there are, and their bugs.
  --json          One JSON object on standard output.

Exit code 0: no seed breaks a property; 1: one does; 2: usage, or the simulation's own code (a property, a client) threw.
Ended by SIGINT or SIGTERM it tells what there was by then: exit code 130 or 143.
`;

export const sim: Command = {
  name: 'sim',
  summary: 'Simulates a protocol under faults, seed after seed.',
  help: HELP,
  async run(args) {
    const words = parse(args);
    if (words.list) return await list(words.json);
    try {
      return words.replay === undefined ? await runSeeds(words) : await replay(words, words.replay);
    } catch (error) {
      if (isTroupeError(error) && (error.code === 'TROUPE_SIM_DEFINITION' || error.code === 'TROUPE_SIM_SCHEDULE'))
        throw new UsageError('sim', error.message);
      throw error;
    }
  },
};

interface Words extends SimulationName {
  readonly list: boolean;
  readonly json: boolean;
  readonly from: number;
  readonly seeds: number;
  readonly seconds: number | undefined;
  readonly strategy: Strategy;
  readonly replay: string | undefined;
  readonly schedule: string | undefined;
  readonly html: string | undefined;
  readonly workers: number | undefined;
  readonly stallMilliseconds: number;
  readonly heapMegabytes: number;
}

async function runSeeds(words: Words): Promise<number> {
  const begun = performance.now();
  const elapsed = (): number => (performance.now() - begun) / 1_000;
  /** Until the last seed: what a failure takes to be made small is no part of the rate. */
  let searched: number | undefined;
  const signal = endingSignal();
  const timeLimit = new AbortController();
  const timer = words.seconds === undefined ? undefined : setTimeout(() => timeLimit.abort(), words.seconds * 1_000);
  const live = !words.json && process.stderr.isTTY ? createLogUpdate(process.stderr) : undefined;
  const options: SimulateOptions = {
    ...inSandbox(words),
    from: words.from,
    seeds: words.seeds,
    signal: AbortSignal.any([signal, timeLimit.signal]),
    ...(words.workers === undefined ? {} : { workers: words.workers }),
    onProgress(tally, found) {
      searched = elapsed();
      // The time limit applies to the search. A failure is still shrunk.
      if (found !== undefined) clearTimeout(timer);
      live?.(progressText(tally, words.seeds, found === undefined ? 0 : 1, searched));
    },
    onShrink: (tries, events) => live?.(`A failure is made small: ${events} events left, after ${tries} runs`),
  };
  const outcome = await simulate(options).finally(() => clearTimeout(timer));
  const report = { ...outcome, isCut: outcome.isCut && signal.aborted };
  live?.clear();
  const seconds = elapsed();
  writeFiles(words, report);
  const ended = report.isCut ? endedBy(signal) : undefined;
  if (words.json)
    process.stdout.write(`${JSON.stringify({ ...reportJson(words, report, seconds), endedBy: ended })}\n`);
  else process.stdout.write(reportText(words, report, searched ?? seconds, terminal()));
  return ended === undefined ? exitCode(report.found?.violation) : exitCodeOf(ended);
}

async function replay(words: Words, file: string): Promise<number> {
  const schedule = readSchedule(read(file));
  const bug = words.bug ?? schedule.bug;
  const { outcome, trace } = await replayInSandbox(inSandbox({ ...words, bug }), schedule);
  const { violation } = outcome;
  const story = {
    title: schedule.simulation,
    events: trace,
    command: commandAgain(words, `--replay ${inShell(file)}`),
    ...(violation === undefined ? {} : { verdict: violation }),
  };
  if (words.html !== undefined) writeFileSync(words.html, drawAsHtml(story));
  if (words.json)
    process.stdout.write(
      `${JSON.stringify({ simulation: schedule.simulation, violations: violation === undefined ? 0 : 1, violation, trace })}\n`,
    );
  else
    process.stdout.write(
      violation === undefined
        ? 'The schedule breaks no property.\n'
        : `The schedule ${failureText(violation, trace)}\n${drawForTerminal(story, terminal())}`,
    );
  return exitCode(violation);
}

/** Code of the test that threw says nothing of what it tests. */
function exitCode(violation: BrokenPromise | undefined): number {
  if (violation === undefined) return 0;
  return violation.property.startsWith('TROUPE_SIM_THREW') ? 2 : 1;
}

function writeFiles(words: Words, { name, found, shrunk }: SimulateReport): void {
  if (found === undefined) return;
  if (shrunk === undefined) {
    if (words.schedule !== undefined || words.html !== undefined)
      process.stderr.write(`troupe: The failure of seed ${found.seed} could not be made small: nothing is written.\n`);
    return;
  }
  const bug = words.bug === undefined ? {} : { bug: words.bug };
  if (words.schedule !== undefined)
    writeFileSync(words.schedule, writeSchedule({ simulation: name, ...bug, spans: shrunk.spans }));
  if (words.html !== undefined) writeFileSync(words.html, drawAsHtml(storyOf(words, name, found.seed, shrunk)));
}

async function list(json: boolean): Promise<number> {
  const protocols = await Promise.all(
    SIMULATION_NAMES.map(async (name) => {
      const { simulation, bugs } = await loadSimulation(name);
      return {
        name,
        explorable: simulation.exploration !== undefined,
        bugs: bugs.map(({ id, what }) => ({ id, what })),
      };
    }),
  );
  if (json) process.stdout.write(`${JSON.stringify({ protocols })}\n`);
  else
    for (const { name, bugs } of protocols) {
      const width = Math.max(...bugs.map(({ id }) => id.length));
      process.stdout.write(`${name}\n${bugs.map(({ id, what }) => `  ${id.padEnd(width)}  ${what}\n`).join('')}`);
    }
  return 0;
}

function reportJson(words: Words, { name, tally, found, shrunk }: SimulateReport, seconds: number): object {
  return {
    simulation: name,
    ...(words.bug === undefined ? {} : { bug: words.bug }),
    seeds: tally.seeds,
    violations: found === undefined ? 0 : 1,
    events: tally.events,
    simulatedSeconds: simulatedSeconds(tally),
    seconds,
    coverage: { sometimes: tally.sometimes, faults: tally.faults },
    ...(found === undefined
      ? {}
      : {
          found: {
            seed: found.seed,
            violation: shrunk?.violation ?? found.violation,
            steps: shrunk?.violation.events,
            stepsInCalm: shrunk?.calmEvents,
            stepsBefore: found.violation.events,
            tries: shrunk?.tries,
            trace: shrunk?.trace,
            replay: commandAgain(words, `--seed ${found.seed}`),
          },
        }),
  };
}

function terminal(): TerminalOptions {
  const { isTTY, columns } = process.stdout;
  return isTTY ? { columns, isColoured: process.env['NO_COLOR'] === undefined } : {};
}

function read(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (error) {
    throw new UsageError('sim', `Expected a file with a schedule, got: ${(error as Error).message}.`);
  }
}

function parse(args: readonly string[]): Words {
  const text = { type: 'string' } as const;
  const flag = { type: 'boolean' } as const;
  const { values, positionals } = parseWords('sim', {
    args,
    allowPositionals: true,
    options: {
      seed: text,
      seeds: text,
      seconds: text,
      from: text,
      bug: text,
      strategy: text,
      replay: text,
      schedule: text,
      html: text,
      workers: text,
      stall: text,
      memory: text,
      list: flag,
      json: flag,
    },
  });
  const [simulation = '', ...more] = positionals;
  const isList = values.list === true;
  if (!isList && (simulation === '' || more.length > 0))
    throw new UsageError(
      'sim',
      `Expected one protocol (${SIMULATION_NAMES.join(', ')}) or module, got ${positionals.length}.`,
    );
  if (values.seed !== undefined && (values.seeds !== undefined || values.from !== undefined))
    throw new UsageError('sim', 'Expected --seed, or --seeds with --from, got both.');
  const forSeeds = (['seed', 'seeds', 'seconds', 'from', 'strategy', 'schedule'] as const).filter(
    (name) => values[name] !== undefined,
  );
  if (values.replay !== undefined && forSeeds.length > 0)
    throw new UsageError('sim', `Expected --replay, or seeds to run, got both: --${forSeeds.join(', --')}.`);
  assertWritable('sim', '--schedule', values.schedule);
  assertWritable('sim', '--html', values.html);
  if (values.schedule !== undefined && values.html !== undefined && resolve(values.schedule) === resolve(values.html))
    throw new UsageError('sim', `Expected --schedule and --html to name two files, got '${values.html}' twice.`);
  if (values.replay !== undefined && values.html !== undefined && resolve(values.replay) === resolve(values.html))
    throw new UsageError('sim', `Expected --replay and --html to name two files, got '${values.html}' twice.`);
  const strategy = oneOf('sim', '--strategy', values.strategy ?? 'mixed', STRATEGIES);
  const count = (name: 'seed' | 'seeds' | 'from' | 'workers' | 'stall' | 'memory', least: number, most = COUNT_MAX) =>
    wholeNumber('sim', `--${name}`, values[name], least, most);
  const seed = count('seed', 0);
  const seconds = wholeNumber('sim', '--seconds', values.seconds, 1, SECONDS_MAX);
  return {
    simulation,
    bug: values.bug,
    list: isList,
    json: values.json === true,
    from: seed ?? count('from', 0) ?? 0,
    seeds: seed === undefined ? (count('seeds', 1) ?? (seconds === undefined ? SEEDS_DEFAULT : COUNT_MAX)) : 1,
    seconds,
    strategy,
    replay: values.replay,
    schedule: values.schedule,
    html: values.html,
    workers: count('workers', 1, WORKERS_MAX),
    stallMilliseconds: (count('stall', 1) ?? SANDBOX_DEFAULTS.stallMilliseconds / 1_000) * 1_000,
    heapMegabytes: count('memory', 16) ?? SANDBOX_DEFAULTS.heapMegabytes,
  };
}
