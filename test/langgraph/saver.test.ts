/** Tests the checkpointer with large values, long threads, faults and bad input. */

import { randomBytes } from 'node:crypto';
import { emptyCheckpoint } from '@langchain/langgraph-checkpoint';
import { Checkpoints, TroupeSaver } from 'troupe/langgraph';
import { expect, it, vi } from 'vitest';
import { testDirectory } from '../directories.ts';
import { type Disk, newDisk, start } from '../entity/fixtures/kit.ts';

const THREAD = { configurable: { thread_id: 'thread' } };
const LARGE = randomBytes(2 ** 21).toString('base64');
const code = (name: string) => expect.objectContaining({ code: `TROUPE_${name}` });

async function open(disk?: Disk) {
  const kit = await start([Checkpoints], { name: 'agents', ...(disk && { disk }) });
  return { ...kit, saver: new TroupeSaver(kit.system) };
}

function put(saver: TroupeSaver, step: number, value: unknown, config: object = THREAD) {
  const checkpoint = { ...emptyCheckpoint(), id: `${step}`.padStart(4, '0'), channel_values: { value } };
  return saver.put(config, checkpoint, { source: 'loop', step, parents: {} }, { value: step });
}

const latest = async (saver: TroupeSaver, config: object = THREAD) =>
  (await saver.get(config))?.channel_values['value'];
const savedBytes = ({ saves }: Disk) =>
  saves
    .splice(0)
    .flat()
    .flatMap(({ items = [] }) => items)
    .reduce((sum, [, value]) => sum + (value?.length ?? 0), 0);

it('has all or none of a large write after a crash at any save, and no checkpoint before its writes', async () => {
  const { saver, disk } = await open();
  const first = await put(saver, 0, 'old');
  const before = disk.saves.length;
  const writes: [string, string][] = [
    ['small', 'a'],
    ['large', LARGE],
  ];
  await Promise.all([
    saver.putWrites(first, writes, 'task'),
    put(saver, 1, 'small', first),
    put(saver, 2, `+${LARGE}`, first),
  ]);
  const outcomes: string[] = [];
  for (let count = before; count <= disk.saves.length; count++) {
    const copy = await newDisk();
    for (const change of disk.saves.slice(0, count).flat()) {
      const [epoch = 0] = await copy.claim([change.shard]);
      await copy.save([{ ...change, epoch }]);
    }
    const { saver: restarted } = await open(copy);
    const values = (await restarted.getTuple(first))?.pendingWrites?.map(([, , value]) => value) ?? [];
    outcomes.push([...values, await latest(restarted)].join().replaceAll(LARGE, 'LARGE').slice(0, 50));
  }
  expect(outcomes.length).toBeGreaterThan(6);
  expect([...new Set(outcomes)]).toEqual(['old', 'a,LARGE,old', 'a,LARGE,small', 'a,LARGE,+LARGE']);
});

it.each([0, 2_047, 2_048, 32_768, 32_769, 2 ** 20, 9 * 2 ** 20 + 1])('stores a value of %i bytes', async (size) => {
  const { saver } = await open();
  const value = new Uint8Array(randomBytes(size));
  await put(saver, 0, value);
  expect(Buffer.compare((await latest(saver)) as Uint8Array, value)).toBe(0);
});

it('stores the start of a growing list once, and again if the thread was deleted during the run', async () => {
  const { saver, disk } = await open();
  const first = await put(saver, 0, [LARGE]);
  expect(savedBytes(disk)).toBeGreaterThan(LARGE.length);
  const second = await put(saver, 1, [LARGE, 'more'], first);
  expect(savedBytes(disk)).toBeLessThan(40_000);
  for (const step of [2, 3]) {
    await saver.deleteThread('thread');
    expect(await disk.listItems?.({ type: Checkpoints.name, key: 'thread', limit: 1, bytes: 1 })).toEqual([]);
    await put(saver, step, [LARGE, 'more'], second);
    expect(`${await latest(saver)}` === `${LARGE},more`).toBe(true);
  }
});

it('pages a long thread and many writes, and lists nothing to find the latest', { tags: 'full' }, async () => {
  const { saver, disk } = await open();
  const steps = Array.from({ length: 1_100 }, (_, step) => step);
  const configs = await Promise.all(steps.map((step) => put(saver, step, step)));
  const reads = vi.spyOn(disk, 'listItems');
  expect(await latest(saver)).toBe(1_099);
  expect(reads.mock.settledResults.flatMap(({ value }) => value)).toEqual([]);
  const list = (options: object) => Array.fromAsync(saver.list(THREAD, options), ({ metadata }) => metadata?.step);
  expect(await list({})).toEqual(steps.toReversed());
  expect(await list({ before: configs[500], limit: 2 })).toEqual([499, 498]);
  expect(await list({ filter: { step: 3 }, limit: 1 })).toEqual([3]);
  await Promise.all(
    steps.map((step) => saver.putWrites(configs[0] ?? {}, [['c', step]], `${step}`, `${9_999 - step}`)),
  );
  expect((await saver.getTuple(configs[0] ?? {}))?.pendingWrites?.map(([, , step]) => step)).toEqual(
    steps.toReversed(),
  );
});

it("keeps a task's first result and latest error, also if they precede their checkpoint", async () => {
  const { saver } = await open();
  const config = { configurable: { ...THREAD.configurable, checkpoint_id: '0000' } };
  for (const value of [1, 2])
    await saver.putWrites(
      config,
      [
        ['constructor', value],
        ['__error__', value],
      ],
      'task',
    );
  await put(saver, 0, 0);
  expect((await saver.getTuple(config))?.pendingWrites?.map(String)).toEqual([
    'task,__error__,2',
    'task,constructor,1',
  ]);
});

it('continues a thread whose ids have gone back with the clock', async () => {
  const { saver } = await open();
  await put(saver, 5, 'child', await put(saver, 9, 'parent'));
  await put(saver, 1, 'imported');
  expect(await latest(saver)).toBe('child');
  expect(await Array.fromAsync(saver.list({ configurable: { checkpoint_id: '0005' } }))).toHaveLength(1);
});

it('applies a write once if its acknowledgement is lost, and gives up on a store that stays down', async () => {
  const { saver, disk, after } = await open();
  const config = await put(saver, 0, 0);
  disk.nextSave = (changes) => disk.inner.save(changes).then(() => Promise.reject(new Error('connection reset')));
  expect(await after(10_000, saver.putWrites(config, [['c', 1]], 'task'))).toBeUndefined();
  expect((await saver.getTuple(config))?.pendingWrites).toEqual([['task', 'c', 1]]);
  disk.isDown = true;
  expect(await after(60_000, put(saver, 1, 1))).toEqual(code('ENTITY_STORE_UNAVAILABLE'));
});

it('keeps threads and namespaces with any names apart', async () => {
  const { saver } = await open();
  const names = ['a', 'a/', 'a\0', '__proto__', '\ud800', '\ud801', 'x'.repeat(5_000), 'x'.repeat(5_001)];
  const configs = names.flatMap((name) => [{ thread_id: name }, { thread_id: 7, checkpoint_ns: name }]);
  for (const [index, configurable] of configs.entries()) await put(saver, 0, index, { configurable });
  expect(await Promise.all(configs.map((configurable) => latest(saver, { configurable })))).toEqual([
    ...configs.keys(),
  ]);
  const listed = await Array.fromAsync(saver.list({}), ({ config }) => config.configurable?.['thread_id']);
  expect(new Set(listed)).toEqual(new Set([...names, '7']));
  await expect(latest(saver, { configurable: { thread_id: {} } })).rejects.toEqual(code('OPTION_INVALID'));
  for (const storage of ['', ':memory:', 'postgres://127.0.0.1/agents', { directory: 'data' }])
    expect(() => new TroupeSaver(storage as never)).toThrow(code('OPTION_INVALID'));
});

it('shares a directory among savers, until the last has finished its writes and released it', async () => {
  const directory = testDirectory();
  await using first = new TroupeSaver(directory);
  await using second = new TroupeSaver(`${directory}/.`);
  await Promise.all([put(first, 0, 'a'), latest(second)]);
  expect(await latest(second)).toBe('a');
  await Promise.all([put(first, 1, 'b'), first.close(), first.close()]);
  await expect(latest(first)).rejects.toEqual(code('STOPPED'));
  await Promise.all([put(second, 2, 'c'), second.close()]);
  await using third = new TroupeSaver(directory);
  expect(await latest(third)).toBe('c');
});

it('prunes old checkpoints, their writes and the chunks that only they used', async () => {
  const { saver, disk } = await open();
  const [shared, inner] = [LARGE.slice(0, 100_000), { configurable: { thread_id: 'thread', checkpoint_ns: 'inner' } }];
  await put(saver, 0, shared, inner);
  let config: Awaited<ReturnType<typeof put>> = THREAD;
  for (let step = 0; step < 8; step++) {
    config = await put(saver, step, step === 0 ? shared : `${step}${shared}`, config);
    await saver.putWrites(config, [['value', `write ${step}${shared}`]], 'task');
  }
  await saver.prune('thread', { keep: 2 });
  const left = await Array.fromAsync(saver.list(THREAD), ({ checkpoint, pendingWrites }) => [
    checkpoint.id,
    pendingWrites?.length,
  ]);
  expect(left).toEqual([
    ['0007', 1],
    ['0006', 1],
    ['0000', 0],
  ]);
  expect([await latest(saver), await latest(saver, inner)]).toEqual([`7${shared}`, shared]);
  const stored = new Map(
    disk.saves.flat().flatMap(({ items = [] }) => items.map(([key, value]) => [key, value?.length ?? 0])),
  );
  expect(stored.values().reduce((sum, bytes) => sum + bytes)).toBeLessThan(5.2 * shared.length);
  await expect(saver.prune('thread', { keep: 0 })).rejects.toEqual(code('OPTION_INVALID'));
});

it('does not prune the checkpoints from which a delta channel is rebuilt', async () => {
  const { saver } = await open();
  let config: Awaited<ReturnType<typeof put>> = THREAD;
  for (let step = 0; step < 5; step++) {
    const checkpoint = { ...emptyCheckpoint(), id: `${step}`, channel_values: step === 2 ? { value: 'snapshot' } : {} };
    const metadata = { source: 'loop', step, parents: {}, counters_since_delta_snapshot: { value: [1, 1] } };
    config = await saver.put(config, checkpoint, metadata as never, {});
  }
  await saver.prune('thread');
  expect(await Array.fromAsync(saver.list(THREAD), ({ checkpoint }) => checkpoint.id)).toEqual(['4', '3', '2']);
});
