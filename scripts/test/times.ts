/** The recorded times of the tests and of CI's steps. Budgets are checked against these, and never against the host. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, readJson } from '../workspace.ts';

export const TIMES_PATH = 'scripts/test/times.json';

export interface Times {
  /** The hash of the experimental services' folders when their lane of CI last passed. */
  readonly experimental: string;
  /** The CPU seconds of each step of CI, other than the steps that run the files below. */
  readonly steps: Readonly<Record<string, number>>;
  readonly files: Readonly<Record<string, FileTime>>;
}

export type FileTime = readonly [elapsedSeconds: number, cpuSeconds: number];

export const readTimes = (): Times => readJson(join(ROOT, TIMES_PATH));

/** Changes the record. It has one line for each entry, in order, so that two changes rarely conflict. */
export function updateTimes(change: (times: Times) => Partial<Times>): void {
  const before = readTimes();
  const { experimental, steps, files } = { ...before, ...change(before) };
  const linesOf = (entries: object): string =>
    Object.entries(entries)
      .map(([name, time]) => `\n    ${JSON.stringify(name)}: ${JSON.stringify(time).replace(',', ', ')}`)
      .sort()
      .join(',');
  writeFileSync(
    join(ROOT, TIMES_PATH),
    `{\n  "experimental": "${experimental}",\n  "steps": {${linesOf(steps)}\n  },\n  "files": {${linesOf(files)}\n  }\n}\n`,
  );
}
