/** Formats CI failures briefly, so that all of them fit at the end of the log. */
import { stripVTControlCharacters } from 'node:util';

export interface Failure {
  /** For a test, its file, suites and name. */
  readonly what: string;
  readonly why: string;
}

const LINES_MAX = 15;
const COLUMNS_MAX = 200;
/** The number of failures whose reason is shown. The rest are only named. */
const SHOWN_MAX = 20;

/** Formats the failures of a step. A failure without a name belongs to the step itself. */
export function describeFailures(step: string, failures: readonly Failure[]): string {
  return failures
    .map(({ what, why }, at) => {
      const title = what === '' ? step : `${step}: ${what}`;
      return at < SHOWN_MAX ? [title, ...cut(why).map((line) => `    ${line}`)].join('\n') : title;
    })
    .join('\n');
}

function cut(text: string): string[] {
  const lines = stripVTControlCharacters(text)
    .split('\n')
    .map((line) => line.trimEnd())
    .filter((line) => line !== '')
    .map((line) => (line.length > COLUMNS_MAX ? `${line.slice(0, COLUMNS_MAX)} …` : line));
  const rest = lines.length - LINES_MAX;
  return rest > 0 ? [...lines.slice(0, LINES_MAX), `… ${rest} more`] : lines;
}

/** Keeps the last lines of a step's output, to show if the step reports no specific failure. */
export class Tail {
  private text = '';

  add(chunk: string): void {
    this.text = (this.text + chunk).slice(-LINES_MAX * COLUMNS_MAX);
  }

  read(): string {
    return this.text
      .split('\n')
      .filter((line) => line.trim() !== '')
      .slice(-LINES_MAX)
      .join('\n');
  }
}
