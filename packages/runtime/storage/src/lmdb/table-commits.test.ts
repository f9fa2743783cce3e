import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { suiteDirectory } from '@troupe/test/directories';
import { afterEach, expect, it, vi } from 'vitest';
import { JournalFile } from '../journal/journal-file.ts';
import { Environment } from './environment.ts';
import { openTable, type Table } from './table.ts';

const root = suiteDirectory();
afterEach(() => void vi.restoreAllMocks());
const bytes = (text: string) => Buffer.from(text);
const codeOf = (work: Promise<unknown>) => work.then(String, (error) => error.code);
const open = (name: string) => openTable({ path: join(root, name), owner: 'test' });
const journalsOf = (name: string) => readdirSync(join(root, name)).filter((file) => file.startsWith('journal'));
const put = (table: Table, key: string, value: string) => table.commit([[bytes(key), bytes(value)]]);
const rowsOf = (table: Table) => table.range(bytes(''), bytes('~'), Infinity).map((row) => row.join('='));
const noSpace = () => Object.assign(new Error('no space'), { code: 'ENOSPC' });

/** Opens a table whose row `a` is in LMDB, and whose row `b` is only in the journal. */
async function journaled(name: string): Promise<Table> {
  const table = await open(name);
  for (let count = 0; count < 32; count++) await put(table, 'a', '1');
  await put(table, 'b', 'only journaled');
  expect(readFileSync(join(root, name, 'data.mdb'), 'latin1')).not.toContain('only journaled');
  return table;
}

async function rowsAfterOpening(name: string): Promise<string[]> {
  const table = await open(name);
  const rows = rowsOf(table);
  await table.close();
  return rows;
}

type Change = [key: string, value: string | undefined];

it('reads as a sorted map does, across checkpoints, rotations, large commits and takeovers', async () => {
  let seed = 1;
  const draw = (count: number) => (seed = (seed * 48_271) % 2_147_483_647) % count;
  const someKey = () => `${draw(6_000)}`;
  const model = new Map<string, string>();
  let table = await open('model');
  function changesOf(round: number): Change[] {
    const changes = Array.from({ length: round % 10 < 2 ? 500 : 5 }, () => {
      return [someKey(), draw(3) === 0 ? undefined : `${round}`] as Change;
    });
    if (round % 5 === 0) changes.push(['large', `${round}`.padEnd(round % 145 === 0 ? 1_100_000 : 400_000)]);
    if (round === 120) for (const key of model.keys()) if (key.startsWith('2')) changes.push([key, undefined]);
    return changes;
  }
  async function commit(changes: readonly Change[]): Promise<void> {
    await table.commit(changes.map(([key, value]) => [bytes(key), value === undefined ? undefined : bytes(value)]));
    for (const [key, value] of changes) value === undefined ? model.delete(key) : model.set(key, value);
  }
  function checkReads(): void {
    const [start, end, limit, reverse] = [someKey(), someKey(), 1 + draw(40), draw(2) === 0];
    const keys = [...model.keys()].filter((key) => key >= start && key < end).sort();
    expect(table.keys(bytes(start), bytes(end), limit, reverse).map(String)).toEqual(
      (reverse ? keys.reverse() : keys).slice(0, limit),
    );
    for (const key of [start, 'large']) expect(table.get(bytes(key))?.toString() === model.get(key)).toBe(true);
  }
  for (let round = 1; round <= 300; round++) {
    await commit(changesOf(round));
    if (round === 200 || round === 280) {
      const former = table;
      table = await open('model');
      await former.close();
    }
    checkReads();
    if (round % 40 === 0) expect(rowsOf(table).length).toBe(model.size);
  }
  await table.close();
  expect(journalsOf('model')).toEqual([]);
  expect(await rowsAfterOpening('model')).toEqual([...model.keys()].sort().map((key) => `${key}=${model.get(key)}`));
}, 60_000);

it('replays the journal that a crash left, and rejects a table that has lost it', async () => {
  const table = await journaled('running');
  await table.commit([[bytes('a'), undefined]]);
  for (const name of ['crashed', 'partial']) cpSync(join(root, 'running'), join(root, name), { recursive: true });
  await table.close();
  expect(await rowsAfterOpening('crashed')).toEqual(['b=only journaled']);
  expect(journalsOf('crashed')).toEqual([]);
  rmSync(join(root, 'partial', journalsOf('partial')[0] as string));
  expect(await codeOf(open('partial'))).toBe('TROUPE_STORAGE_CORRUPT');
});

it('has format 2 only while it refers to a journal', async () => {
  const formatOf = async () => {
    const environment = await Environment.open(join(root, 'format'));
    const header = environment.get(Buffer.from([1])) as Buffer;
    await environment.close();
    return JSON.parse(header.subarray(4).toString()).table;
  };
  const table = await journaled('format');
  expect(await formatOf()).toBe(2);
  await table.close();
  expect(await formatOf()).toBe(1);
});

it('fences off the appends of an earlier handle', async () => {
  const former = await journaled('fenced');
  const table = await open('fenced');
  expect(await codeOf(put(former, 'c', '3'))).toBe('TROUPE_STORAGE_REVOKED');
  await Promise.all([former.close(), table.close()]);
  expect(await rowsAfterOpening('fenced')).toEqual(['a=1', 'b=only journaled']);
});

it('saves the journaled rows when the journal is removed', async () => {
  const table = await journaled('removed');
  for (const file of journalsOf('removed')) rmSync(join(root, 'removed', file));
  expect(await codeOf(put(table, 'a', '1'))).toBe('TROUPE_STORAGE_FAILED');
  await table.close();
  expect(await rowsAfterOpening('removed')).toEqual(['a=1', 'b=only journaled']);
});

it('stays unchanged and usable while the disk is full', async () => {
  const table = await journaled('full');
  vi.spyOn(JournalFile.prototype, 'append').mockRejectedValue(noSpace());
  vi.spyOn(Environment.prototype, 'commitIf').mockRejectedValueOnce(noSpace());
  expect(await codeOf(put(table, 'c', '3'))).toBe('TROUPE_STORAGE_FULL');
  expect(rowsOf(table)).toEqual(['a=1', 'b=only journaled']);
  await put(table, 'd', '4');
  await table.close();
  expect(await rowsAfterOpening('full')).toEqual(['a=1', 'b=only journaled', 'd=4']);
});
