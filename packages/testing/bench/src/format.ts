/** Formats the numbers and tables of reports. */

export const figure = (value: number | null): string =>
  value?.toLocaleString('en', { maximumSignificantDigits: 3 }) ?? '-';

export const percent = (share: number): string => share.toLocaleString('en', { style: 'percent' });

export const duration = (microseconds: number): string =>
  microseconds < 1_000 ? `${figure(microseconds)} µs` : `${figure(microseconds / 1_000)} ms`;

/** Aligns the first column to the left, and the others to the right. */
export function aligned(rows: readonly (readonly string[])[]): string[] {
  const width = (column: number): number => Math.max(...rows.map((row) => row[column]?.length ?? 0));
  const pad = (cell: string, column: number): string =>
    column === 0 ? cell.padEnd(width(0)) : cell.padStart(width(column));
  return rows.map((row) => row.map(pad).join('   ').trimEnd());
}
