/** Compares `node:fs` in a simulated process with the real one, and checks what a crash loses. */
import fs from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { testDirectory } from '../../directories.ts';
import { passes, resultOf } from './scenario.fixture.ts';

type Invoke = (name: string, ...args: unknown[]) => Promise<never>;

const FORMS: Record<string, Invoke> = {
  sync: async (name, ...args) => Reflect.get(fs, `${name}Sync`)(...args) as never,
  callback: (name, ...args) => promisify(Reflect.get(fs, name))(...args),
  promise: (name, ...args) => Reflect.get(fs.promises, name)(...args),
};

const OPERATIONS: Record<string, (call: Invoke, path: string, other: string) => unknown> = {
  write: (call, path) => call('writeFile', path, 'wrítten'),
  create: (call, path) => call('writeFile', path, Buffer.from('new'), { flag: 'wx', flush: true }),
  append: (call, path) => call('appendFile', path, '+'),
  read: (call, path) => call('readFile', path, 'utf8'),
  truncate: (call, path) => call('truncate', path, 5),
  unlink: (call, path) => call('unlink', path),
  rmdir: (call, path) => call('rmdir', path),
  rm: (call, path) => call('rm', path, { recursive: true }),
  mkdir: (call, path) => call('mkdir', path),
  mkdirs: (call, path) => call('mkdir', path, { recursive: true }).then(Boolean),
  list: (call, path) => call('readdir', path),
  stat: (call, path) => call('stat', path).then((stats: fs.Stats) => stats.isFile() && stats.size),
  exists: (_call, path) => fs.existsSync(path),
  // With two invalid paths, either error is right.
  rename: (call, path, other) => call('rename', path, other).catch(() => 'failed'),
  link: (call, path, other) => call('link', path, other).catch(() => 'failed'),
  copy: (call, path, other) => fs.statSync(path).isFile() && call('copyFile', path, other),
  writeStream: (_call, path) => pipeline(['a', 'b', 'c'], fs.createWriteStream(path)),
  readStream: (_call, path) => text(fs.createReadStream(path, { start: 1 })),
  async patch(_call, path) {
    await using handle = await fs.promises.open(path, 'r+');
    await handle.write('far', 9);
    await handle.writev([Buffer.from('x'), Buffer.from('y')]);
    await handle.sync();
    return [(await handle.stat()).size, await handle.readFile('utf8')];
  },
  async readHandle(_call, path) {
    await using handle = await fs.promises.open(path);
    return await fs.promises.readFile(handle, 'utf8');
  },
};

function contentsOf(root: string): string[] {
  const names = fs.readdirSync(root, { recursive: true, encoding: 'utf8' }).sort();
  return names.map((name) => `${name} ${fs.statSync(join(root, name)).isFile() && fs.readFileSync(join(root, name))}`);
}

it.runIf(process.platform === 'linux')('behaves as real files do, and changes none', async () => {
  const path = fc.constantFrom('a', 'b', 'd', 'd/a', 'd/b', 'b/a');
  const step = fc.tuple(
    fc.constantFrom(...Object.keys(OPERATIONS)),
    fc.constantFrom(...Object.keys(FORMS)),
    path,
    path,
  );
  const property = fc.property(fc.array(step, { maxLength: 40, size: 'max' }), async (steps) => {
    const root = testDirectory();
    fs.mkdirSync(join(root, 'd'));
    for (const name of ['a', 'd/a']) fs.writeFileSync(join(root, name), `real ${name}`);
    const perform = async (): Promise<unknown[]> => {
      const results: unknown[] = [];
      for (const [name, form, first, second] of steps)
        try {
          results.push(await OPERATIONS[name]?.(FORMS[form] as Invoke, join(root, first), join(root, second)));
        } catch (error) {
          results.push(Object(error).code ?? error);
        }
      return [results, contentsOf(root)];
    };
    const before = contentsOf(root);
    const simulated = await resultOf(perform);
    expect(contentsOf(root)).toEqual(before);
    expect(simulated).toEqual(await perform());
  });
  await fc.assert(property, { numRuns: 30 });
});

const replace = (path: string): void => {
  fs.writeFileSync(`${path}.new`, 'ab', { flush: true });
  fs.renameSync(`${path}.new`, path);
};
const replaceDurably = (path: string): void => {
  const directory = fs.openSync(join(path, '..'), 'r');
  replace(path);
  fs.fsyncSync(directory);
};

it.each<[string, (path: string) => void, string[]]>([
  ['an overwrite', (path) => fs.writeFileSync(path, 'ab'), ['', 'a', 'ab', 'o']],
  ['an append', (path) => fs.appendFileSync(path, 'ab'), ['o', 'oa', 'oab']],
  ['a rename', replace, ['ab', 'o']],
  ['a rename and a sync of the directory', replaceDurably, ['ab']],
])('a power loss after %s leaves what POSIX allows, on one machine', async (_name, write, allowed) => {
  const path = join(testDirectory(), 'file');
  fs.writeFileSync(path, 'o');
  const read = (): string => fs.readFileSync(path, 'utf8');
  const left = new Set<string>();
  for (let seed = 0; seed < 20; seed++)
    await passes(
      { a() {}, b() {} },
      async (world) => {
        await world.call('a', () => write(path));
        world.kill('a', { powerLoss: true });
        await world.start('a');
        left.add(await world.call('a', read));
        expect(await world.call('b', read)).toBe('o');
      },
      { seed },
    );
  expect([...left].sort()).toEqual(allowed);
});

it('shares the disk and its faults with the scenario', async () => {
  const path = join(fs.realpathSync(testDirectory()), 'file');
  await passes({ a: () => fs.promises.writeFile(path, 'first') }, async (world) => {
    expect(String(await world.disk('a').readFile(path))).toBe('first');
    world.disk('a').fill();
    const error = await world.call('a', () => fs.promises.appendFile(path, 'more')).catch((thrown) => thrown);
    expect(error).toMatchObject({ code: 'ENOSPC', syscall: 'write' });
  });
});
