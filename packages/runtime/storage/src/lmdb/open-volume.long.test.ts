import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { Random } from '@troupe/protocol/testing';
import { suiteDirectory } from '@troupe/test/directories';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { VOLUME_BOUNDS, type Volume } from '../store.ts';
import { VOLUME_CASES, type VolumeHarness } from '../testing/index.ts';
import { Commits } from './commits.ts';
import { restoreVolume } from './copy-volume.ts';
import { Environment } from './environment.ts';
import type { LmdbVolume } from './lmdb-volume.ts';
import { openVolume } from './open-volume.ts';
import { FORMAT, seal, VOLUME_KEY } from './record.ts';

const OWNER = 'cluster/n1';
const OWN_IDS = ['unshare', '--user', '--map-root-user', '--pid', '--fork', '--kill-child'];
const root = suiteDirectory();

let paths = 0;
const freshPath = () => join(root, `v${paths++}`);
const bytes = (text: string) => Buffer.from(text);

describe('an LMDB volume', () => {
  const harness: VolumeHarness = {
    freshPath,
    open: (path, options) => openVolume({ path, ...options }),
    restore: restoreVolume,
  };
  for (const { name, run } of VOLUME_CASES) it(name, () => run(harness));

  const journaled: VolumeHarness = {
    ...harness,
    async open(path, options) {
      const volume = (await openVolume({ path, ...options })) as LmdbVolume;
      await volume.prepare();
      return volume;
    },
  };
  for (const { name, run } of VOLUME_CASES) it(`by its journal ${name}`, { timeout: 240_000 }, () => run(journaled));

  it('flushes immediately with atOnce, and otherwise once for all writers in a tick', async () => {
    const flush = vi.spyOn(Commits.prototype, 'flush');
    onTestFinished(() => flush.mockRestore());
    const volume = await openVolume({ path: freshPath(), owner: OWNER, create: true });
    const store = volume.open('log', { create: true });
    const write = async (name: string, times: number): Promise<void> => {
      for (let time = 0; time < times; time++) {
        store.write({ values: { [name]: bytes(`${time}`) } });
        await store.sync();
      }
    };
    store.write({ values: { alone: bytes('0') } });
    const alone = volume.sync({ atOnce: true });
    expect(flush).toHaveBeenCalledTimes(1);
    await alone;
    await Promise.all(Array.from({ length: 8 }, (_, writer) => write(`w${writer}`, 20)));
    expect(flush.mock.calls.length).toBeLessThan(25);
    await volume.close();
  });

  it('releases its memory when it is closed', async () => {
    setFlagsFromString('--expose-gc');
    const collectGarbage = runInNewContext('gc') as () => void;
    const openAndClose = async (): Promise<WeakRef<Volume>> => {
      const volume = await openVolume({ path: freshPath(), owner: OWNER, create: true });
      await volume.close();
      return new WeakRef(volume);
    };
    const closed = await openAndClose();
    await vi.waitFor(() => {
      collectGarbage();
      expect(closed.deref() === undefined).toBe(true);
    }, 60_000);
  });

  it('leaves no files behind if creation fails', async () => {
    const path = freshPath();
    mkdirSync(path);
    writeFileSync(join(path, 'other.txt'), '');
    await expect(openVolume({ path, owner: OWNER, create: true })).rejects.toMatchObject({
      code: 'TROUPE_STORAGE_EXISTS',
      data: { path },
    });
    expect(readdirSync(root).filter((name) => name.endsWith('.part'))).toEqual([]);
    await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_MISSING' });
  });

  it('is not reported as missing if it is unreadable', async () => {
    const path = freshPath();
    mkdirSync(path);
    symlinkSync('data.mdb', join(path, 'data.mdb'));
    const refusal = { code: 'TROUPE_STORAGE_FAILED', message: expect.stringContaining('ELOOP') };
    await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject(refusal);
    await expect(restoreVolume({ backup: path, path: freshPath(), owner: OWNER })).rejects.toMatchObject(refusal);
  });

  it('reports a typed error if its data file is a directory', async () => {
    const path = freshPath();
    mkdirSync(join(path, 'data.mdb', 'within'), { recursive: true });
    const refusal = { code: 'TROUPE_STORAGE_FAILED', message: expect.stringContaining('EISDIR'), data: { path } };
    await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject(refusal);
    await expect(restoreVolume({ backup: path, path: freshPath(), owner: OWNER })).rejects.toMatchObject(refusal);
  });

  it('is locked while another process has it open, and free once that process is killed', async () => {
    const path = await written(20);
    const other = await holding(path);
    await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject({
      code: 'TROUPE_STORAGE_LOCKED',
      data: { process: other.pid },
    });
    await other.end();
    const volume = await openVolume({ path, owner: OWNER });
    expect(volume.open('log').lastIndex).toBe(20);
    await volume.close();
  });

  it.skipIf(process.platform !== 'linux')('stays locked after its own process has copied its directory', async () => {
    const path = await written(20);
    const volume = await openVolume({ path, owner: OWNER });
    const copy = freshPath();
    cpSync(path, copy, { recursive: true });
    expect(await holding(path)).toMatchObject({ says: `TROUPE_STORAGE_LOCKED ${process.pid}\n` });
    volume.open('log').write({ values: { term: bytes('2') } });
    await volume.sync();
    const ofCopy = await holding(copy);
    await volume.close();
    const next = await holding(path);
    await Promise.all([ofCopy.end(), next.end()]);
    expect([ofCopy.says, next.says]).toEqual(['log\n', 'log\n']);
    expect(await contentOf(path)).toMatchObject({ term: '2' });
  });

  // A process that believes it is the last to close the volume destroys the mutexes in the lock file.
  it.skipIf(process.platform !== 'linux')(
    'fails a sync and still closes if LMDB cannot begin a transaction',
    async () => {
      const path = await written(20);
      const volume = await openVolume({ path, owner: OWNER });
      readFileSync(join(path, 'lock.mdb'));
      const opener = new URL('./open-volume.ts', import.meta.url);
      // The visitor sees no sockets, as in another network namespace.
      const hide = `const read = fs.readFileSync; fs.readFileSync = (...all) => all[0] === '/proc/net/unix' ? '' : read(...all); (await import('node:module')).syncBuiltinESMExports()`;
      const visit = `${hide}; await (await (await import('${opener}')).openVolume(${JSON.stringify({ path, owner: OWNER })})).close()`;
      expect(spawnSync(process.execPath, ['--input-type=module', '--eval', visit]).status).toBe(0);
      const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
      onTestFinished(() => logged.mockRestore());
      volume.open('log').write({ values: { term: bytes('2') } });
      await expect(volume.sync()).rejects.toMatchObject({ code: 'TROUPE_STORAGE_FAILED' });
      await volume.close();
      expect(await contentOf(path)).toMatchObject({ term: '1' });
    },
  );

  // In containers, many processes have PID 1.
  it.skipIf(!hasOwnIds())(
    'fails immediately if a process with the same PID in another container has it open',
    async () => {
      const path = await written(20);
      const first = await holding(path, OWN_IDS);
      expect(first.says).toBe('log\n');
      expect(await holding(path, OWN_IDS)).toMatchObject({ says: 'TROUPE_STORAGE_LOCKED 1\n' });
      await first.end();
      const next = await holding(path, OWN_IDS);
      expect(next.says).toBe('log\n');
      await next.end();
    },
  );

  it('reports a file truncated at any point', async () => {
    const source = await written(3_000);
    const whole = await contentOf(source);
    const size = statSync(join(source, 'data.mdb')).size;
    const random = new Random(1);
    const cuts = [0, 1, 4_095, 4_096, 8_191, 8_192, ...Array.from({ length: 40 }, () => random.below(size))];
    let refused = 0;
    for (const cut of cuts) {
      const path = copyOf(source);
      truncateSync(join(path, 'data.mdb'), cut);
      try {
        // The file may end with unreferenced pages.
        expect(await contentOf(path), `cut to ${cut}`).toEqual(whole);
      } catch (error) {
        expect(error, `cut to ${cut}`).toMatchObject({ code: 'TROUPE_STORAGE_TRUNCATED' });
        expect(statSync(join(path, 'data.mdb')).size).toBe(cut);
        refused++;
      }
    }
    expect(refused).toBeGreaterThan(40);
  });

  it('rejects an unsupported volume format or LMDB version', async () => {
    const source = await written(10);
    const older = copyOf(source);
    patch(older, (data) => {
      data.writeUInt32LE(1, 28);
      data.writeUInt32LE(1, 4_096 + 28);
    });
    await expect(openVolume({ path: older, owner: OWNER })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_VERSION' });
    const newer = copyOf(source);
    const environment = await Environment.open(newer);
    const record = seal(VOLUME_KEY, bytes(JSON.stringify({ format: FORMAT + 1, owner: OWNER })));
    await environment.transact((put) => put(VOLUME_KEY, record));
    await environment.close();
    const refusal = { code: 'TROUPE_STORAGE_VERSION', data: { path: newer, expected: FORMAT, format: FORMAT + 1 } };
    await expect(openVolume({ path: newer, owner: OWNER })).rejects.toMatchObject(refusal);
    await expect(restoreVolume({ backup: newer, path: freshPath(), owner: OWNER })).rejects.toMatchObject({
      code: 'TROUPE_STORAGE_VERSION',
    });
  });

  it('opens and upgrades a volume of the older format without a journal', async () => {
    const path = await written(10);
    const environment = await Environment.open(path);
    const record = seal(VOLUME_KEY, bytes(JSON.stringify({ format: 1, owner: OWNER })));
    await environment.transact((put) => put(VOLUME_KEY, record));
    await environment.close();
    const volume = (await openVolume({ path, owner: OWNER })) as LmdbVolume;
    const store = volume.open('log');
    expect(store.lastIndex).toBe(10);
    await volume.prepare();
    store.write({ append: { from: 11, entries: [bytes('entry 11')] } });
    await volume.sync();
    await volume.close();
    expect(await contentOf(path)).toMatchObject({ entries: Array.from({ length: 11 }, (_, at) => `entry ${at + 1}`) });
    expect(readFileSync(join(path, 'data.mdb')).includes(`{"format":${FORMAT},"owner"`)).toBe(true);
  });

  it('rejects a damaged backup and leaves no files behind', async () => {
    const backup = await written(10);
    patch(backup, (data) => {
      data[data.indexOf('entry 7')] = 0;
    });
    const path = freshPath();
    await expect(restoreVolume({ backup, path, owner: OWNER })).rejects.toMatchObject({
      code: 'TROUPE_STORAGE_CORRUPT',
      message: expect.stringContaining(`at ${backup} is damaged`),
      data: { path: backup },
    });
    expect(readdirSync(root).filter((name) => name.endsWith('.part') || name === basename(path))).toEqual([]);
  });

  it('yields to the event loop while opening', async () => {
    const path = await written(20_000);
    const volume = await openVolume({ path, owner: OWNER });
    const store = volume.open('log');
    for (let index = 0; index < 30; index++)
      store.write({ chunks: [{ blob: 'large', index, bytes: Buffer.alloc(VOLUME_BOUNDS.chunkBytesMax) }] });
    await volume.sync();
    await volume.close();
    let turns = 0;
    let timer = setImmediate(function count() {
      turns++;
      timer = setImmediate(count);
    });
    const again = await openVolume({ path, owner: OWNER });
    clearImmediate(timer);
    await again.close();
    expect(turns).toBeGreaterThan(3);
  });

  it('identifies a damaged record', async () => {
    const path = await written(10);
    patch(path, (data) => {
      data[data.indexOf('entry 7')] = 0;
    });
    await expect(openVolume({ path, owner: OWNER })).rejects.toMatchObject({
      code: 'TROUPE_STORAGE_CORRUPT',
      message: expect.stringContaining('a block whose checksum is wrong'),
    });
  });

  it('either detects changed bytes or returns the data as written', { tags: 'full' }, async () => {
    const source = await written(3_000);
    const whole = await contentOf(source);
    const found = { TROUPE_STORAGE_CORRUPT: 0, TROUPE_STORAGE_TRUNCATED: 0, TROUPE_STORAGE_VERSION: 0, unharmed: 0 };
    const random = new Random(2);
    for (let round = 0; round < 400; round++) {
      const path = copyOf(source);
      patch(path, (data) => {
        // Every fourth change hits the two meta pages, which are mostly padding.
        const at = random.below(4) === 0 ? random.below(2) * 4_096 + random.below(184) : random.below(data.length);
        data[at] = (data[at] as number) ^ (1 + random.below(255));
      });
      try {
        // Changes to free pages and padding go undetected and do no harm.
        expect(await contentOf(path), `round ${round}`).toEqual(whole);
        found.unharmed++;
      } catch (error) {
        const { code } = error as { code: keyof typeof found };
        if (found[code] === undefined) throw error;
        found[code]++;
      }
    }
    expect(found.TROUPE_STORAGE_CORRUPT).toBeGreaterThan(100);
  });
});

/** Creates and closes a volume with a multi-page blob and the given number of entries, 100 per LMDB commit. */
async function written(entries: number): Promise<string> {
  const path = freshPath();
  const volume = (await openVolume({ path, owner: OWNER, create: true })) as LmdbVolume;
  const store = volume.open('log', { create: true });
  store.write({ values: { term: bytes('1') }, chunks: [{ blob: 's', index: 0, bytes: Buffer.alloc(20_000, 's') }] });
  for (let index = 1; index <= entries; index++) {
    store.write({ append: { from: index, entries: [bytes(`entry ${index}`)] } });
    if (index % 100 === 0) await volume.checkpoint();
  }
  await store.sync();
  await volume.close();
  return path;
}

function copyOf(source: string): string {
  const path = freshPath();
  mkdirSync(path);
  copyFileSync(join(source, 'data.mdb'), join(path, 'data.mdb'));
  return path;
}

function patch(path: string, change: (data: Buffer) => void): void {
  const file = join(path, 'data.mdb');
  const data = readFileSync(file);
  change(data);
  writeFileSync(file, data);
}

async function contentOf(path: string): Promise<unknown> {
  const volume = await openVolume({ path, owner: OWNER });
  const store = volume.open('log');
  const content = {
    entries: store.entries(store.firstIndex, store.lastIndex + 1).map(String),
    term: String(store.get('term')),
    chunk: String(store.chunk('s', 0)),
  };
  await volume.close();
  return content;
}

/** Starts a process that tries to open the volume. @param within A wrapper command, which also kills it on exit. */
async function holding(path: string, within: readonly string[] = []) {
  const [program, ...rest] = [...within, process.execPath, join(import.meta.dirname, 'holder.fixture.ts'), path, OWNER];
  const child = spawn(program as string, rest, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [says] = await once(child.stdout, 'data');
  const end = async () => {
    child.kill('SIGKILL');
    await once(child, 'exit');
  };
  return { pid: child.pid, says: String(says), end };
}

/** Whether a process can be started as PID 1 of a new namespace. */
function hasOwnIds(): boolean {
  const [program, ...rest] = [...OWN_IDS, 'true'];
  return spawnSync(program as string, rest).status === 0;
}
