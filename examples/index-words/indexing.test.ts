import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createSystem, TroupeError } from 'troupe';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { buildIndex, type Index } from './indexing.ts';
import { differences, plainCount } from './plain-count.ts';

const FILES = 400;
let folder: string;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe-index-'));
  for (let at = 0; at < FILES; at++) {
    mkdirSync(join(folder, `d${at % 7}`), { recursive: true });
    writeFileSync(join(folder, `d${at % 7}`, `${at}.txt`), `word${at % 50} shared __proto__ `.repeat(400));
  }
  writeFileSync(join(folder, 'binary'), 'a\0b');
  writeFileSync(join(folder, 'a.js.map'), 'CAAC');
  symlinkSync(join(folder, 'd0'), join(folder, 'link'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const never = new AbortController().signal;

describe('the index of a folder', () => {
  it('equals the plain count although a node is killed halfway', async () => {
    await using system = await createSystem({ nodes: 2, logLevel: 'fatal' });
    let done = 0;
    let doneAtDeath = 0;
    const onProgress = ({ pieces }: Index) => {
      done = pieces.merged / pieces.listed;
    };
    system.onEvent(({ type }) => {
      if (type === 'node-down') doneAtDeath = done;
    });
    const options = { folder, isAll: false, pieceBytes: 4_096, kill: 'n2', signal: never, onProgress };
    const index = await buildIndex(system, options);
    const { files, passed, skipped, pieces } = index;
    const counts = index.counts.toMap();
    const plain = await plainCount(options, Date.now() + 1_000, never, () => {});
    expect(differences(counts, plain.counts.toMap(), 10)).toEqual([]);
    expect(counts.get('shared')).toBe(FILES * 400);
    expect(counts.size).toBe(52);
    expect({ files, links: passed.links, binary: skipped.binary }).toEqual({
      files: 402,
      links: 1,
      binary: 1,
    });
    expect(plain).toMatchObject({ found: files, files: FILES, changed: 0 });
    expect(skipped.generated).toBe(1);
    expect(pieces.retried).toBeGreaterThan(0);
    expect(doneAtDeath).toBeGreaterThanOrEqual(0.5);
    expect(done).toBe(1);
  });

  it('gives up on a piece whose node goes down every time', async () => {
    const down = new TroupeError('TROUPE_NODE_DOWN', 'Node n1 is down.');
    const reader = { node: 'n1', ask: { count: () => Promise.reject(down) } };
    const failing = { nodes: ['n1'], spawn: async () => reader, whenUp: async () => {} };
    await expect(
      buildIndex(failing as never, { folder, isAll: false, kill: undefined, signal: never, onProgress: () => {} }),
    ).rejects.toThrow(/^Gave up on the piece with .*\.txt after 3 attempts\. Node n1 is down/);
  });

  it('rejects with the abort reason when it is interrupted', async () => {
    await using system = await createSystem({ nodes: 1, logLevel: 'fatal' });
    const interruption = new AbortController();
    const onProgress = () => interruption.abort(new Error('enough'));
    await expect(
      buildIndex(system, { folder, isAll: false, kill: undefined, signal: interruption.signal, onProgress }),
    ).rejects.toThrow(/enough|aborted/);
  });

  it.runIf(process.platform === 'linux')('treats files of size 0 as empty, even if they have content', async () => {
    const { counts, files } = await plainCount({ folder: '/proc/sys/kernel/random', isAll: false }, 0, never, () => {});
    expect(counts.toMap().size).toBe(0);
    expect(files).toBeGreaterThan(0);
  });

  it('finds a plain count that differs', () => {
    const index = new Map([
      ['same', 1],
      ['more', 3],
      ['mine', 1],
    ]);
    const plain = new Map([
      ['same', 1],
      ['more', 2],
      ['yours', 4],
    ]);
    expect(differences(index, plain, 10)).toEqual([
      { word: 'more', index: 3, plain: 2 },
      { word: 'mine', index: 1, plain: 0 },
      { word: 'yours', index: 0, plain: 4 },
    ]);
    expect(differences(index, plain, 1)).toHaveLength(1);
  });
});
