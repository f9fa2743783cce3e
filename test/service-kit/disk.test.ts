import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createSystem } from 'troupe';
import { defineService } from 'troupe/service';
import { openVolume } from 'troupe/storage';
import { expect, it, onTestFinished, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Keeper } from '../snapshot/fixtures/keeper.ts';
import { Moved } from './fixtures/moved-probe.ts';
import { Foldless, Prober, probe } from './fixtures/probe.ts';

const NextVersion = defineService(import.meta, 'Prober', probe, { version: '2' });
const Unstorable = defineService(import.meta, 'Unstorable', { ...probe, fold: () => new (class Table {})() as never });
const Counting = defineService(import.meta, 'Counting', {
  ...probe,
  fold(values = new Map(), [key, value]) {
    values.set(key, Number(values.get(key) ?? 0) + Number(value));
    if (Number(values.get(key)) > 10) throw new Error('over the limit');
    return values;
  },
});
const Raising = defineService(import.meta, 'Raising', probe, {
  raiseCounters: (values = new Map(), margin) => values.set('token', Number(values.get('token') ?? 0) + margin),
});
const Forgetting = defineService(import.meta, 'Forgetting', probe, { raiseCounters: () => undefined as never });

async function setUp(threads = 0) {
  const directory = testDirectory();
  const system = await createSystem({
    nodes: threads || 'inline',
    logLevel: 'fatal',
    handleSigterm: false,
  });
  onTestFinished(async () => {
    await system[Symbol.asyncDispose]();
  });
  return { system, directory, options: { nodes: { a: threads === 0 ? 'main' : 'n1' }, storage: { directory } } };
}

it('reads values back exactly, from records and from a compacted log', async () => {
  const { system, directory, options } = await setUp();
  const odd = [-0, 5n, '\ud800', JSON.parse('{"__proto__":1}'), new Set([undefined]), Float32Array.of(1), new Date(7)];
  {
    await using handle = await Prober.start(system, options);
    await handle.request({ kind: 'put', key: 'compacted', value: odd });
    for (let n = 0; n < 7; n++) await handle.request({ kind: 'put', key: 'large', value: new Uint8Array(2 ** 20) });
    await handle.request({ kind: 'put', key: 'recent', value: odd });
  }
  const volume = await openVolume({ path: join(directory, 'a'), owner: 'Prober/a' });
  expect(volume.open('service').firstIndex).toBeGreaterThan(1);
  await volume.close();
  await using handle = await Moved.start(system, options);
  for (const key of ['compacted', 'recent']) expect(await handle.request({ kind: 'get', key })).toStrictEqual(odd);
});

it('restores each record of a backup once, whatever their sizes', async () => {
  const { system, directory, options } = await setUp();
  const storage = { directory: join(directory, 'new'), restore: join(directory, 'backup') };
  const keys = [1, 2, 300_000, 3, 300_001, 4, 700_000, 5, 6].map((length) => 'k'.repeat(length));
  {
    await using handle = await Counting.start(system, options);
    for (const key of keys) await handle.request({ kind: 'put', key, value: 1 });
    await handle.backup(storage.restore);
  }
  await using handle = await Counting.start(system, { ...options, storage });
  for (const key of keys) expect(await handle.request({ kind: 'get', key })).toBe(1);
});

it('raises the counters of every member once when it restores a backup', async () => {
  const { system, directory } = await setUp();
  const [nodes, restore] = [{ a: 'main', b: 'main' }, join(directory, 'backup')];
  {
    await using handle = await Raising.start(system, { nodes, storage: { directory: join(directory, 'old') } });
    for (const value of [6, 7]) await handle.request({ kind: 'put', key: 'token', value }, { member: 'a' });
    await handle.backup(restore);
  }
  let margin: number | undefined;
  for (const start of [0, 1]) {
    await using handle = await Raising.start(system, {
      nodes,
      storage: { directory: join(directory, 'new'), restore },
    });
    const get = (key: string, member: string) => handle.request({ kind: 'get', key }, { member });
    margin ??= Number(await get('token', 'b'));
    expect(margin).toBeGreaterThanOrEqual(1e12);
    expect([await get('token', 'a'), await get('token', 'b')]).toEqual([margin + 7, margin]);
    if (start === 0) await handle.request({ kind: 'put', key: 'later', value: true }, { member: 'a' });
    expect(await get('later', 'a')).toBe(true);
  }
});

it('rejects a restore whose raiseCounters returns no state', async () => {
  const { system, directory, options } = await setUp();
  const storage = { directory: join(directory, 'new'), restore: join(directory, 'backup') };
  {
    await using handle = await Forgetting.start(system, options);
    await handle.backup(storage.restore);
  }
  await expect(Forgetting.start(system, { ...options, storage })).rejects.toThrow('the result of raiseCounters');
});

it('fails the first write if the result of fold cannot be stored', async () => {
  const { system, options } = await setUp();
  await using handle = await Unstorable.start(system, options);
  expect(await handle.request({ kind: 'put', key: 'k', value: 1 })).toContain('Table');
});

it('fails a write whose record makes fold throw, and restarts with the other records', async () => {
  const { system, options } = await setUp();
  {
    await using handle = await Counting.start(system, options);
    const replies = [];
    for (const value of [3, 4, 5, 2]) replies.push(await handle.request({ kind: 'put', key: 'k', value }));
    expect(replies).toEqual(['stored', 'stored', expect.stringContaining('over the limit'), 'stored']);
  }
  await using handle = await Counting.start(system, options);
  expect(await handle.request({ kind: 'get', key: 'k' })).toBe(9);
  expect(await handle.request({ kind: 'put', key: 'k', value: 2 })).toContain('over the limit');
});

it('tells a core that it has restarted, even if it stored nothing', async () => {
  const { system, options } = await setUp();
  for (const restarted of [false, true]) {
    await using handle = await Foldless.start(system, options);
    expect(await handle.request({ kind: 'restarted' })).toBe(restarted);
  }
});

it('opens a store only with its own service, version and members', async () => {
  const { system, directory } = await setUp();
  const options = { name: 'shared', nodes: { a: 'main', b: 'main' }, storage: { directory } };
  await (await Prober.start(system, options)).close();
  const foreign = { code: 'TROUPE_SERVICE_FOREIGN_STORE', kind: 'invalid' };
  await expect(Foldless.start(system, options)).rejects.toMatchObject(foreign);
  await expect(NextVersion.start(system, options)).rejects.toMatchObject(foreign);
  await expect(Prober.start(system, { ...options, name: 'other' })).rejects.toMatchObject(foreign);
  for (const nodes of [{ a: 'main' }, { ...options.nodes, c: 'main' }])
    await expect(Prober.start(system, { ...options, nodes })).rejects.toMatchObject({ code: 'TROUPE_GROUP_MISMATCH' });
  await (await Prober.start(system, { ...options, nodes: { b: 'main', a: 'main' } })).close();
  await rm(join(directory, 'b'), { recursive: true });
  await expect(Prober.start(system, options)).rejects.toMatchObject({ code: 'TROUPE_SERVICE_STORE_MISSING' });
});

it('creates nothing with create: false, or with options that the core rejects', async () => {
  const { system, directory, options } = await setUp();
  const forbidden = Prober.start(system, { ...options, storage: { directory, create: false } });
  await expect(forbidden).rejects.toMatchObject({ code: 'TROUPE_SERVICE_STORE_MISSING' });
  const invalid = Prober.start(system, { ...options, options: { start: -1 } });
  await expect(invalid).rejects.toMatchObject({ code: 'TROUPE_CORE_OPTIONS' });
  const ignored = Prober.start(system, { ...options, options: { nodes: ['b'] } as never });
  await expect(ignored).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  expect(await readdir(directory)).toEqual([]);
});

it('keeps its data and its subscriptions when a node is killed', async () => {
  const { system, options } = await setUp(1);
  await using handle = await Prober.start(system, options);
  const seen: number[] = [];
  await handle.subscribe((value) => void seen.push(value));
  await handle.request({ kind: 'put', key: 'k', value: 1 });
  await system.kill('n1');
  expect(await handle.request({ kind: 'get', key: 'k' }, { timeout: 60_000 })).toBe(1);
  await vi.waitFor(async () => {
    await handle.request({ kind: 'indicate', value: 2 });
    expect(seen).toContain(2);
  }, 20_000);
});

it('subscribes to a member that was too busy to confirm the subscription', async () => {
  const { system, options } = await setUp(1);
  await using handle = await Prober.start(system, options);
  const release = join(testDirectory(), 'release');
  (await system.spawn(Keeper, undefined, { node: 'n1' })).tell.blockUntil(release);
  const seen: number[] = [];
  await handle.subscribe((value) => void seen.push(value));
  await writeFile(release, '');
  await vi.waitFor(async () => {
    await handle.request({ kind: 'indicate', value: 2 });
    expect(seen).toContain(2);
  }, 20_000);
});
