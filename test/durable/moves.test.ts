/** Moves between directories and Raft groups, and the take-over of a separate store. */
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import * as entity from '@troupe/entity';
import { createSystem, type System } from 'troupe';
import { type StartOptions, start } from 'troupe/durable';
import * as queue from 'troupe/queue';
import { expect, test } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Cart, Emails, Order, SHOP } from './shop.fixture.ts';

const PATIENT = { timeout: 20_000 };
const HOUR = 3_600_000;
const RAFT = { nodes: ['main'] };
const newSystem = (): Promise<System> => createSystem({ logLevel: 'fatal', askTimeout: 20_000 });

test.each([
  ['a directory', 'a Raft group', {}, RAFT],
  ['a Raft group', 'a directory', RAFT, {}],
])('the backup of %s restores into %s', async (_from, _to, from, to) => {
  const restore = join(testDirectory(), 'backup');
  await using system = await newSystem();
  {
    await using app = await start(system, { ...SHOP, ...from, storage: { directory: testDirectory() } });
    await system.entity(Cart, 'ann').ask.checkOut(HOUR, { requestId: 'first' });
    await app.queues.enqueue(Emails, 'delayed', { delay: 500 });
    await app.backup(restore);
  }
  const options = { ...SHOP, ...to, storage: { directory: testDirectory(), restore } };
  await (await start(system, options)).close();
  await using app = await start(system, options);
  expect(await system.entity(Cart, 'ann').ask.checkOut(HOUR, { requestId: 'first' })).toBe('ann-1');
  expect(await system.entity(Cart, 'ann').ask.checkOut(HOUR)).toBe('ann-2');
  await expect.poll(() => app.workflows.get(Order, 'ann-1'), PATIENT).toMatchObject({ status: 'waiting' });
  const received: string[] = [];
  app.queues.consume(Emails, ({ payload }) => void received.push(payload));
  await expect.poll(() => received.toSorted(), PATIENT).toEqual(['ann-1', 'ann-2', 'delayed']);
});

test.each([
  ['a directory', {}],
  ['a Raft group', { ...RAFT, name: 'entities' }],
])('takes over %s of entities when asked', async (_, placement) => {
  const directory = testDirectory();
  const separate = { entities: SHOP.entities, ...placement, storage: { directory } };
  {
    await using system = await newSystem();
    await entity.start(system, separate);
    // Its job and its run wait in the outbox.
    await system.entity(Cart, 'ann').ask.checkOut(HOUR);
  }
  await using system = await newSystem();
  const open = (more = {}) => start(system, { ...SHOP, ...placement, storage: { directory, ...more } });
  await expect(open()).rejects.toMatchObject({
    code: 'TROUPE_STORAGE_OWNER',
    message: expect.stringContaining('takeOver'),
  });
  await expect(open({ takeOver: 'yes' })).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
  await (await open({ takeOver: true })).close();
  await expect(entity.start(system, separate)).rejects.toMatchObject({ code: 'TROUPE_STORAGE_OWNER' });
  await using app = await open();
  expect(await system.entity(Cart, 'ann').ask.checkOut(HOUR)).toBe('ann-2');
  await expect.poll(() => app.queues.stats(Emails), PATIENT).toMatchObject({ ready: 2 });
});

test.each([
  ['a directory', {}],
  ['a Raft group', RAFT],
])('does not open the earlier copy in %s after its source was used again', async (_, placement) => {
  const [source, directory] = [{ directory: testDirectory() }, testDirectory()];
  await using system = await newSystem();
  const checkOut = async (options: Pick<StartOptions, 'storage'>): Promise<string> => {
    await using _app = await start(system, { ...SHOP, ...options });
    return await system.entity(Cart, 'ann').ask.checkOut(HOUR);
  };
  const moved = { ...placement, storage: { directory, restore: source } };
  await checkOut({ storage: source });
  expect([await checkOut(moved), await checkOut(moved)]).toEqual(['ann-2', 'ann-3']);
  await checkOut({ storage: source });
  await expect(checkOut(moved)).rejects.toMatchObject({ code: 'TROUPE_RESTORE_MISMATCH' });
  expect(await checkOut({ ...placement, storage: { directory } })).toBe('ann-4');
});

test('merges stopped stores, and needs them only for the first start', async () => {
  const root = testDirectory();
  const at = (name: string) => ({ directory: join(root, name) });
  await using system = await newSystem();
  const open = (...restore: entity.RestoreSource[]) => start(system, { ...SHOP, storage: { ...at('one'), restore } });
  const entities = await entity.start(system, { entities: SHOP.entities, storage: at('e') });
  const queues = await queue.start(system, { queues: [Emails], storage: at('q') });
  await system.entity(Cart, 'ann').ask.checkOut(HOUR);
  await queues.enqueue(Emails, 'direct');
  await queues.close();
  {
    await using other = await newSystem();
    const running = start(other, { ...SHOP, storage: { ...at('one'), restore: at('e') } });
    await expect(running).rejects.toMatchObject({ code: 'TROUPE_STORAGE_LOCKED' });
  }
  await entities.close();
  await expect(open(at('e'), at('typo'))).rejects.toMatchObject({ code: 'TROUPE_STORAGE_MISSING' });
  await expect(open(at('e'), at('e'))).rejects.toMatchObject({ code: 'TROUPE_BACKUP_MISMATCH' });
  expect([existsSync(join(root, 'one')), existsSync(join(root, 'typo'))]).toEqual([false, false]);

  await (await open(at('e'), at('q'))).close();
  for (const name of ['e', 'q']) rmSync(join(root, name), { recursive: true });
  await using app = await open(at('q'), at('e'));
  expect(await system.entity(Cart, 'ann').ask.checkOut(HOUR)).toBe('ann-2');
  await expect.poll(() => app.queues.stats(Emails), PATIENT).toMatchObject({ ready: 3 });
});

test.each([
  ['a directory', {}, 'TROUPE_STORAGE_MISSING'],
  ['a Raft group', RAFT, 'TROUPE_RAFT_STORE_MISSING'],
])('does not create %s that it should take over', async (_, placement, code) => {
  const parent = testDirectory();
  await using system = await newSystem();
  for (const directory of [join(parent, 'mistyped'), parent]) {
    const starting = start(system, { ...SHOP, ...placement, storage: { directory, takeOver: true } });
    await expect(starting).rejects.toMatchObject({ code });
    expect(readdirSync(parent)).toEqual([]);
  }
});
