/** `troupe explore`: goes through every state of a small configuration of a protocol, and shows the shortest way to what is wrong. */

import { isTroupeError } from '@troupe/protocol';
import { EXPLORE_SANDBOX_DEFAULTS, type ExploreWatch, exploreInSandbox } from '@troupe/sim';
import { inSandbox, SIMULATION_NAMES } from '@troupe/simulations';
import { createLogUpdate } from 'log-update';
import { type Command, parseWords, UsageError, wholeNumber } from './command.ts';
import { endedBy, endingSignal, exitCodeOf } from './ending-signal.ts';
import { actorsText, coresText, progressText } from './explore-text.ts';

const HELP = `Usage: troupe explore PROTOCOL|MODULE [--bug ID] [--symmetry|--reduction] [--max-states N] [--max-depth N] [--json]

Goes through every state of a small configuration, breadth first: every order of deliveries, timeouts and writes, and
every place for the faults that its exploration allows. Says how many states there are, and whether its properties hold
in all of them; where one does not, prints the shortest trace there. A step that does not end within ${EXPLORE_SANDBOX_DEFAULTS.stallMilliseconds / 1_000} s, or takes
more than ${EXPLORE_SANDBOX_DEFAULTS.heapMegabytes} MB, is ended and named.

Actors can't be cloned: of a system of actors it takes every run from the start: messages in every order, timers, crashes
and losses as often as its exploration allows, every draw. Of orders that differ by what commutes it runs one, unasked:
--symmetry and --reduction are for cores alone.

PROTOCOL is one of: ${SIMULATION_NAMES.join(', ')}. MODULE is the path of a module whose default export is a simulation.

  --bug ID        Puts a known defect in first, to see it found. Those of PROTOCOLs are in Troupe's repository alone.
  --symmetry      Takes states for one that differ by the names of nodes alone, where the simulation says which.
                  Properties that must come to hold eventually are not decided then.
  --reduction     Leaves out messages that can change nothing any more, and orders of steps that commute. What is not
                  decided then is listed. Not with --symmetry.
  --max-states N  Ends the search there; the verdict says so. Of actors: so many runs.
  --max-depth N   The same for steps from the start. Of actors: so many choices of a run are varied.
  --json          One JSON object on standard output.

Exit code 0: nothing is wrong, or nothing was found up to a bound; 1: a property is violated, a step does not end, or
something that should happen sometimes never does; 2: usage, or the simulation's own code (a property, a machine) threw.
Ended by SIGINT or SIGTERM it tells what there was by then: exit code 130 or 143.
`;

export const explore: Command = {
  name: 'explore',
  summary: 'Goes through every state of a small configuration of a protocol.',
  help: HELP,
  async run(args) {
    const options = parse(args);
    const live = process.stderr.isTTY ? createLogUpdate(process.stderr) : undefined;
    const { simulation, bug, maxStates, maxDepth, symmetry, reduction, json } = options;
    const sandbox = inSandbox({ ...EXPLORE_SANDBOX_DEFAULTS, simulation, bug, strategy: 'mixed' });
    const bounds = {
      symmetry,
      reduction,
      ...(maxStates === undefined ? {} : { maxStates }),
      ...(maxDepth === undefined ? {} : { maxDepth }),
    };
    const signal = endingSignal();
    /** What a step that never ends leaves to tell. */
    let states = 0;
    const onProgress: ExploreWatch['onProgress'] = (progress) => {
      states = progress.states;
      live?.(progressText(progress));
    };
    const report = await exploreInSandbox(sandbox, bounds, { onProgress, signal }).catch(explain);
    live?.clear();
    if (typeof report === 'string') {
      process.stdout.write(
        json ? `${JSON.stringify({ verdict: 'violated', states, violations: 1, why: report })}\n` : `${report}\n`,
      );
      return 1;
    }
    const ended = report.bound === 'cut' ? endedBy(signal) : undefined;
    const violations = report.violation === undefined ? 0 : 1;
    if (json) process.stdout.write(`${JSON.stringify({ ...report, violations, endedBy: ended })}\n`);
    else process.stdout.write('runs' in report ? actorsText(report) : coresText(report));
    if (ended !== undefined) return exitCodeOf(ended);
    return report.verdict === 'violated' || report.verdict === 'vacuous' ? 1 : 0;
  },
};

interface Options {
  readonly simulation: string;
  readonly bug: string | undefined;
  readonly symmetry: boolean;
  readonly reduction: boolean;
  readonly maxStates: number | undefined;
  readonly maxDepth: number | undefined;
  readonly json: boolean;
}

/** What a step did that never ended, took all memory, or did something else the second time: a finding. */
const FATAL: ReadonlySet<string> = new Set([
  'TROUPE_SIM_ENDLESS',
  'TROUPE_SIM_MEMORY',
  'TROUPE_SIM_ENDED',
  'TROUPE_SIM_NONDETERMINISTIC',
]);

/** What is wrong with what was asked for, or with the user's own definition, is no finding: exit code 2. */
function explain(error: unknown): string {
  if (isTroupeError(error) && FATAL.has(error.code)) return `${error.code}: ${error.message}`;
  if (isTroupeError(error) && /^TROUPE_SIM_/.test(error.code)) throw new UsageError('explore', error.message);
  throw error;
}

function parse(args: readonly string[]): Options {
  const { values, positionals } = parseWords('explore', {
    args,
    allowPositionals: true,
    options: {
      bug: { type: 'string' },
      symmetry: { type: 'boolean', default: false },
      reduction: { type: 'boolean', default: false },
      'max-states': { type: 'string' },
      'max-depth': { type: 'string' },
      json: { type: 'boolean', default: false },
    },
  });
  const [simulation] = positionals;
  if (simulation === undefined || positionals.length > 1)
    throw new UsageError('explore', `Expected one protocol or module, got ${positionals.length}.`);
  if (values.symmetry && values.reduction)
    throw new UsageError('explore', 'Expected --symmetry or --reduction, got both.');
  return {
    simulation,
    bug: values.bug,
    symmetry: values.symmetry,
    reduction: values.reduction,
    maxStates: wholeNumber('explore', '--max-states', values['max-states'], 1),
    maxDepth: wholeNumber('explore', '--max-depth', values['max-depth'], 1),
    json: values.json,
  };
}
