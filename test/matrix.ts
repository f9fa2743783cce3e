/** Selects the part of a matrix of scenarios and services that CI runs. `TROUPE_LONG=full` runs every pair. */
import { beforeEach, type RunnerTask } from 'vitest';
import { IS_FULL, ONLY_IN_FULL } from './repetitions.ts';

/**
 * Runs a fixed subset of this file's matrix, which has every row and every column. A column is a top-level suite, such
 * as one of `describe.each(ENGINES)`. A row is a test name that several columns share.
 */
export function sampleMatrix(): void {
  if (IS_FULL) return;
  let skipped: ReadonlySet<RunnerTask> | undefined;
  beforeEach(({ task, skip }) => {
    skipped ??= leftOut(task.file.tasks);
    skip(skipped.has(task), ONLY_IN_FULL);
  });
}

interface Cell {
  readonly column: number;
  readonly row: string;
  readonly test: RunnerTask;
}

function leftOut(tasks: readonly RunnerTask[]): Set<RunnerTask> {
  const cellsOf = (task: RunnerTask, column: number, names: readonly string[]): Cell[] =>
    task.type === 'suite'
      ? task.tasks.flatMap((child) => cellsOf(child, column, [...names, child.name]))
      : [{ column, row: names.join(' > '), test: task }];
  const cells = tasks
    .flatMap((task, column) => (task.type === 'suite' ? cellsOf(task, column, []) : []))
    .filter(({ test }) => !test.tags?.includes('full'));
  // Rows with the same columns form one matrix, and its diagonal wraps around.
  const rows = Map.groupBy(cells, ({ row }) => row).values();
  const matrices = Map.groupBy(rows, (row) => row.map(({ column }) => column).join()).values();
  const offDiagonal = matrices.flatMap((matrix) =>
    matrix.flatMap((row, y) => {
      const period = Math.min(matrix.length, row.length);
      return row.filter((_, x) => x % period !== y % period);
    }),
  );
  return new Set(offDiagonal.map(({ test }) => test));
}
