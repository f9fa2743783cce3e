/** What a simulation did, for a terminal. */
import {
  type BrokenPromise,
  drawForTerminal,
  SANDBOX_DEFAULTS,
  type ShrunkRun,
  type SimulateReport,
  type Story,
  type Tally,
  type TerminalOptions,
  type TracedEvent,
} from '@troupe/sim';
import type { Asked } from './in-sandbox.ts';

/** Of more, only those that tell something are shown. */
const STATES_MAX = 8;

const number = new Intl.NumberFormat('en', { maximumFractionDigits: 1, notation: 'compact' });

export function reportText(
  asked: Asked,
  { name, tally, found, shrunk, isCut }: SimulateReport,
  seconds?: number,
  terminal: TerminalOptions = {},
): string {
  const head = tallyText(name, tally, seconds);
  if (found === undefined)
    return `${head}${isCut ? 'It was ended before it was through: no violation by then.' : 'No violation.'}\n`;
  if (shrunk === undefined)
    return `${head}\nSeed ${found.seed} ${failureText(found.violation)}\nReplay: ${commandAgain(asked, `--seed ${found.seed}`)}\n`;
  const { violation, tries, isDone } = shrunk;
  const small = `Made small: ${eventsText(shrunk)} of ${found.violation.events}, in ${tries} runs${isDone ? '' : '; it might be smaller'}.`;
  const diagram = drawForTerminal(storyOf(asked, name, found.seed, shrunk), terminal);
  return `${head}\nSeed ${found.seed} ${failureText(violation, shrunk.trace)}\n${small}\n\n${diagram}`;
}

/** A calm in which nothing came of it is not what matters. */
function eventsText({ violation, calmEvents }: ShrunkRun): string {
  if (calmEvents === 0 || calmEvents === violation.events) return `${violation.events} events`;
  return `${violation.events - calmEvents} events and ${calmEvents} of the calm,`;
}

export function storyOf(asked: Asked, name: string, seed: number, { trace, violation }: ShrunkRun): Story {
  const command = commandAgain(asked, `--seed ${seed}`);
  return { title: `${name}, seed ${seed}`, events: trace, verdict: violation, command };
}

/** With the options that are no defaults, and `what` it is to run: a seed, or a schedule. */
export function commandAgain(asked: Asked, what: string): string {
  const { simulation, bug, strategy, stallMilliseconds, heapMegabytes } = asked;
  const words = ['npx troupe sim', inShell(simulation)];
  if (bug !== undefined) words.push(`--bug ${inShell(bug)}`);
  if (strategy !== 'mixed') words.push(`--strategy ${strategy}`);
  // As whole seconds, whatever a test has said.
  if (stallMilliseconds !== SANDBOX_DEFAULTS.stallMilliseconds)
    words.push(`--stall ${Math.ceil(stallMilliseconds / 1_000)}`);
  if (heapMegabytes !== SANDBOX_DEFAULTS.heapMegabytes) words.push(`--memory ${heapMegabytes}`);
  return [...words, what].join(' ');
}

/** As one word, whatever stands in a path. */
export function inShell(word: string): string {
  return /^[\w./\\:@~+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** While it goes on. */
export function progressText(tally: Readonly<Tally>, of: number, violations: number, seconds: number): string {
  const hours = number.format(simulatedSeconds(tally) / seconds);
  return `${tally.seeds} of ${of} seeds, ${hours} simulated hours an hour, ${violations} ${violations === 1 ? 'violation' : 'violations'} found`;
}

/** A tick stands for a millisecond. */
export function simulatedSeconds(tally: Tally): number {
  return tally.ticks / 1_000;
}

function tallyText(name: string, tally: Tally, seconds: number | undefined): string {
  const { seeds, events, sometimes, faults } = tally;
  const rate = seconds === undefined ? '' : ` in ${seconds.toFixed(1)} s (${number.format(events / seconds)} a second)`;
  const lines = [
    `${name}: ${seeds} seeds, ${number.format(events)} events${rate}; ${number.format(simulatedSeconds(tally))} simulated seconds.`,
  ];
  const reached = Object.entries(sometimes);
  if (reached.length > 0) lines.push('Sometimes:', ...reached.map(([what, times]) => `  ${countText(times)} ${what}`));
  const met = Object.entries(faults).sort(([, a], [, b]) => b - a);
  if (met.length > 0)
    lines.push(`Faults, in how many seeds: ${met.map(([kind, times]) => `${kind} ${times}`).join(', ')}.`);
  const never = reached.filter(([, times]) => times === 0).map(([what]) => `'${what}'`);
  if (never.length > 0)
    lines.push(`Never reached: ${never.join(', ')}. These seeds show nothing about what comes after it.`);
  if (events === 0 && seeds > 0) lines.push('Nothing ever happened: this run shows nothing.');
  return `${lines.join('\n')}\n`;
}

/** Of many nodes, the states of those that did something in `trace` are shown. */
export function failureText(
  { kind, property, message, at, states }: BrokenPromise,
  trace: readonly TracedEvent[] = [],
): string {
  const what = { always: 'breaks', finally: 'ends without', eventually: 'does not come to', error: 'fails with' }[kind];
  const acted = new Set<string>(trace.flatMap((event) => (event.kind === 'start' ? [] : (event.node ?? []))));
  const telling =
    states.length <= STATES_MAX || acted.size === 0 ? states : states.filter(({ node }) => acted.has(node));
  const shown = telling.map(({ node, isUp, state }) => `  ${node}${isUp ? '' : ' (down)'} ${state}\n`).join('');
  return `${what} '${property}' at tick ${at}: ${message}\n${shown === '' ? '' : `States:\n${shown}`}`;
}

function countText(times: number): string {
  return (times === 0 ? 'never' : number.format(times)).padStart(7);
}
