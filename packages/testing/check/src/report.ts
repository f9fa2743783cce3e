/** The interface shared by all checkers. */
import type { History } from './history/history.ts';
import type { Budget } from './linearizability/budget.ts';

/**
 * The outcome of a check. `ok`: no violation was found. `illegal`: the history violates the property. `unknown`: a
 * limit was reached before the check finished.
 */
export type Verdict = 'ok' | 'illegal' | 'unknown';

/** The result of a `Checker`, in human-readable and machine-readable form. */
export interface CheckReport {
  /** The outcome of the check. */
  readonly verdict: Verdict;
  /** The text report, without line endings. The first line is a summary. */
  readonly lines: readonly string[];
  /** The report as JSON data, as printed by `troupe check --json`. */
  readonly data: Readonly<Record<string, unknown>>;
  /** Renders a self-contained HTML page. Present if the checker sets `hasPage`. */
  readonly html?: () => string;
}

/**
 * Options for `Checker.check`. Only checkers that search (linearizability and sequential consistency) use the budget.
 */
export interface CheckerOptions extends Budget {
  /** The initial value of a register or key. Checkers without an initial value reject this option. */
  readonly initial?: unknown;
}

/** A named check that produces a report. `CHECKERS` lists the built-in ones. */
export interface Checker {
  /** The name for `--model NAME`, in lower case with hyphens. */
  readonly name: string;
  /** A one-line description for help output. */
  readonly summary: string;
  /** Set if the checker's reports have an `html` function. */
  readonly hasPage?: true;
  /** Checks a history. @throws TroupeError if the checker does not support the history or an option. */
  readonly check: (history: History, options: CheckerOptions) => CheckReport;
}
