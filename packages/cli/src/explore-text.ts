/** What an exploration came to, for a terminal. */
import {
  type ActorExplorationReport,
  drawForTerminal,
  type ExplorationReport,
  type ExploreWatch,
  type StepWords,
} from '@troupe/sim';

/** While it goes on. */
export function progressText(progress: Parameters<ExploreWatch['onProgress']>[0]): string {
  if ('runs' in progress) return `${count(progress.runs)} runs, ${count(progress.states)} situations`;
  const { states, depth, waiting, seconds } = progress;
  const rate = count(Math.round(states / seconds));
  return `${count(states)} states, depth ${depth}, ${count(waiting)} waiting, ${rate} a second`;
}

/** Of the exploration of a core. */
export function coresText(report: ExplorationReport): string {
  const { name, states, transitions, depth, terminals, seconds, statesPerSecond, violation } = report;
  const lines = [
    `${name}: ${count(states)} states, ${count(transitions)} transitions, depth ${depth}, ${count(terminals)} ends`,
    `${seconds.toFixed(2)} s, ${count(statesPerSecond)} states a second`,
    ...Object.entries(report.reached).map(([label, steps]) => `reached after ${steps} steps: ${label}`),
    ...report.neverHeld.map((label) => `${neverIn(report.verdict)}: ${label}`),
    ...Object.entries(report.undecided).map(([property, why]) => `not decided: ${property} (${why})`),
    verdictOf(report),
  ];
  if (violation === undefined) return `${lines.join('\n')}\n`;
  const { kind, property, why, trace, loop } = violation;
  lines.push('', `${kind} '${property}': ${why}`, '', `     ${trace.start}`);
  lines.push(...trace.steps.flatMap((step, index) => showStep(step, String(index + 1))));
  if (loop.length > 0) lines.push('', '     and from there, for ever:', ...loop.flatMap((step) => showStep(step, '·')));
  return `${lines.join('\n')}\n`;
}

function verdictOf({ verdict, bound, violation }: ExplorationReport): string {
  switch (verdict) {
    case 'holds':
      return 'holds: in every state';
    case 'vacuous':
      return 'VACUOUS: no state is wrong, but not all happens that should sometimes';
    case 'not exhaustive':
      return `NOT EXHAUSTIVE: nothing is wrong in what was searched; it ended at ${endedAt(bound)}`;
    case 'violated':
      return `VIOLATED: after ${violation?.trace.steps.length} steps`;
  }
}

function showStep({ action, effects }: StepWords, place: string): string[] {
  return [`${place.padStart(4)} ${action}`, ...effects.map((effect) => `       ${effect}`)];
}

const count = (value: number): string => value.toLocaleString('en');

const ACTOR_VERDICTS: Readonly<Record<ActorExplorationReport['verdict'], string>> = {
  holds: 'holds: in every run',
  violated: 'VIOLATED',
  vacuous: 'VACUOUS: what is to hold sometimes never did',
  'not exhaustive': 'NOT EXHAUSTIVE: nothing is wrong in what was run; it ended at',
};

/** Of the exploration of a system of actors. */
export function actorsText({
  name,
  runs,
  states,
  depth,
  seconds,
  neverHeld,
  verdict,
  bound,
  violation,
  trace,
}: ActorExplorationReport): string {
  const lines = [
    `${name}: ${runs} runs, ${states} situations, up to ${depth} choices, ${seconds.toFixed(2)} s`,
    ...neverHeld.map((condition) => `${neverIn(verdict)}: ${condition}`),
    verdict === 'not exhaustive' ? `${ACTOR_VERDICTS[verdict]} ${endedAt(bound)}` : ACTOR_VERDICTS[verdict],
  ];
  const diagram =
    violation === undefined ? '' : `\n${drawForTerminal({ title: name, events: trace, verdict: violation })}`;
  return `${lines.join('\n')}\n${diagram}`;
}

/** A search that ended early says nothing of what might have come. */
const neverIn = (verdict: ExplorationReport['verdict']): string =>
  verdict === 'vacuous' ? 'never' : 'not before the search ended';

function endedAt(bound: string | undefined): string | undefined {
  return bound === 'cut' ? 'a signal' : bound;
}
