import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { copiesThatFit } from './check-memory.ts';

const MIB = 2 ** 20;
const TEXT = 'x'.repeat(1_024);

/** Sizes are in MiB. */
function copiesIn(resource: 'heap' | 'container', used: number, limit: number, state: unknown, bytes: number): number {
  const memory = (reserve: number) => ({
    level: 'ok',
    resource,
    used: used * MIB + (resource === 'container' ? reserve : 0),
    limit: limit * MIB,
  });
  return copiesThatFit({ cell: { kernel: { host: { memory }, nodes: { count: 4 } } } } as never, state, bytes * MIB, 2);
}

const rows = (mebibytes: number, short = 0): string[] =>
  Array.from({ length: mebibytes * 1_024 }, (_, at) => (at < short ? '' : TEXT));

describe.each<[string, (rows: string[]) => unknown]>([
  ['an array', (rows) => rows],
  ['a map', (rows) => new Map(rows.entries())],
  ['a set', (rows) => new Set(rows.map((text) => ({ text })))],
  ['a record', (rows) => Object.fromEntries(rows.map((text, at) => [`row ${at}`, text]))],
])('the rows of %s', (_, collect) => {
  it('count in full if the first ones are short and the snapshot is compressed', () => {
    expect(copiesIn('heap', 80, 128, { rows: collect(rows(60, 100)) }, 1)).toBe(0);
  });

  it('can be checked beside the data of other actors', () => {
    expect(copiesIn('heap', 68, 128, { rows: collect(rows(12)) }, 12)).toBeGreaterThan(0);
  });

  it.each(['heap', 'container'] as const)('can be checked while under a third of the %s is in use', (resource) => {
    expect(copiesIn(resource, 42, 128, { rows: collect(rows(38)) }, 38)).toBe(1);
  });
});

it('does not count data outside the heap against the heap, but against the container', () => {
  using database = new DatabaseSync(':memory:');
  for (const state of [{ database }, { blobs: [new Uint8Array(8)] }]) {
    expect(copiesIn('heap', 19, 128, state, 70)).toBe(2);
    expect(copiesIn('container', 90, 128, state, 70)).toBe(0);
  }
});

it('counts a shared object as often as the snapshot repeats it', () => {
  expect(copiesIn('heap', 19, 128, Array(70_000).fill({ text: TEXT }), 70)).toBe(0);
});

it('leaves room in a container for the checks of the other members', () => {
  expect([300, 900].map((used) => copiesIn('container', used, 1_024, rows(23), 23))).toEqual([2, 0]);
});
