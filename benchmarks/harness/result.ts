import type { SuiteName } from '../workloads/workload.ts';
import type { Machine } from './machine.ts';
import type { Summary } from './statistics.ts';

/** Identifies a measurement. */
interface Measured {
  readonly suite: SuiteName;
  readonly workload: string;
  readonly subject: string;
}

/** One entry of the JSON file's results. */
export interface Result extends Measured, Summary {
  readonly unit: string;
}

/** A subject that could not be measured, or that lost or duplicated messages. */
export interface Failure extends Measured {
  readonly reason: string;
}

/** A measurement that was disturbed by something other than the subject's work. */
export interface Warning extends Measured {
  readonly reason: string;
}

/** What a run has found so far. */
export interface Findings {
  readonly results: Result[];
  readonly failures: Failure[];
  readonly warnings: Warning[];
}

/** The contents of the JSON file. */
export interface Document {
  readonly machine: Machine;
  readonly results: readonly Result[];
}

/** Builds the JSON file with keys in the documented order. Rounds to three decimals, which is finer than the noise. */
export function toDocument(machine: Machine, results: readonly Result[]): Document {
  return {
    machine,
    results: results.map(({ suite, workload, subject, unit, min, median, max, samples }) => ({
      suite,
      workload,
      subject,
      unit,
      min: rounded(min),
      median: rounded(median),
      max: rounded(max),
      samples,
    })),
  };
}

function rounded(value: number): number {
  return Math.round(value * 1_000) / 1_000;
}
