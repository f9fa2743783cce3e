import { mkdirSync, mkdtempSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { countPiece, cut, type Piece } from './piece.ts';
import type { File } from './walk.ts';
import { WordCounts } from './word-counts.ts';

let folder: string;
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-pieces-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

function write(name: string, text: string | Buffer): File {
  const path = join(folder, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  const { size, mtimeMs } = statSync(path);
  return { path, size, modified: mtimeMs };
}

const pieces = (files: readonly File[], bytes: number, isAll = false): Piece[] => [...cut(files, isAll, bytes)];

function countAll(all: readonly Piece[], isAll = false) {
  const counts = new WordCounts();
  const skipped = all.flatMap((piece) => {
    const counted = countPiece(piece, isAll);
    counts.merge(counted.counts);
    return [...counted.skipped];
  });
  return { counts: counts.toMap(), skipped };
}

const TEXT = `const größe = größe × 9x; // 名前。𝒳1 ab$ ${'m'.repeat(128)} ${'n'.repeat(129)} 9×tail`;
const WORDS = { const: 1, größe: 2, 名前: 1, 𝒳1: 1, ab$: 1, ['m'.repeat(128)]: 1, tail: 1 };

describe('pieces', () => {
  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16LE', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
    ['UTF-16BE', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
    ['UTF-16LE without a byte order mark', Buffer.from(TEXT, 'utf16le')],
    ['UTF-16BE without a byte order mark', Buffer.from(TEXT, 'utf16le').swap16()],
  ])('count each identifier in %s once, wherever the file is cut', (name, bytes) => {
    const files = [write('empty', ''), write(name, bytes)];
    for (let size = 1; size <= bytes.length; size++)
      expect(Object.fromEntries(countAll(pieces(files, size)).counts), `pieces of ${size} bytes`).toEqual(WORDS);
  });

  it('skip generated files unless all files are wanted', () => {
    const names = ['a.js.map', 'a.min.js', 'package-lock.json', 'node_modules/.vitest-cache/0de248'];
    const files = [...names.map((name) => write(name, 'CAAC')), write('bundle.js', 'e=1;'.repeat(500))];
    files.push(write('.cache/node_modules/.pnpm/prose.md', 'word '.repeat(500)));
    const { counts, skipped } = countAll(pieces(files, 100));
    expect([[...counts], skipped]).toEqual([[['word', 500]], Array(5).fill('generated')]);
    expect(Object.fromEntries(countAll(pieces(files, 100, true), true).counts)).toEqual({ CAAC: 4, e: 500, word: 500 });
  });

  it('combine small files and split large ones', () => {
    const files = ['aa', 'bb', 'c'.repeat(10)].map((text, at) => write(`size-${at}.txt`, text));
    const all = pieces(files, 6);
    expect(all.map(({ slices }) => slices.map(({ from, to }) => [from, to]))).toEqual([
      [
        [0, 2],
        [0, 2],
        [0, 2],
      ],
      [[2, 8]],
      [[8, 10]],
    ]);
  });

  it('skip binary, changed and deleted files, and report each once', () => {
    const binary = write('binary', `text ${'x '.repeat(50)}\0`);
    const changed = write('changed', 'text');
    utimesSync(changed.path, 1, 1);
    const gone = { path: join(folder, 'gone'), size: 4, modified: 1 };
    const { counts, skipped } = countAll(pieces([binary, changed, gone], 20));
    expect(counts.size).toBe(0);
    expect(skipped.toSorted()).toEqual(['binary', 'changed', 'unreadable']);
  });
});
