import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect, start } from '@troupe/durable';
import { instanceFrom } from '@troupe/protocol';
import { openTable } from '@troupe/storage';
import { suiteDirectory } from '@troupe/test/directories';
import { createSystem } from '@troupe/threads';
import { beforeAll, expect, test, vi } from 'vitest';
import { Account, Mails, News, Order } from './data.fixture.ts';
import { toJson } from './data-json.ts';
import { troupe } from './troupe.fixture.ts';

const root = suiteDirectory();
const [directory, backup] = [join(root, 'data'), join(root, 'backup')];
const HOUR = 3_600_000;
const SLOW = { timeout: 60_000 };
const linesOf = (stdout: string) => stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));

beforeAll(async () => {
  await using system = await createSystem({ logLevel: 'fatal', askTimeout: 20_000 });
  const definitions = { entities: [Account], queues: [Mails, News], workflows: [Order] };
  await using app = await start(system, { ...definitions, storage: { directory } });
  for (const key of ['acme/ann', 'acme/bob', 'other']) await system.entity(Account, key).ask.add('vip');
  await system.entity(Account, 'acme/bob').ask.close(undefined, { requestId: 'close' });
  await app.queues.enqueue(Mails, 'bounces');
  const consumer = app.queues.consume(Mails, () => Promise.reject(new Error('No such mailbox.')));
  await vi.waitUntil(async () => (await app.queues.stats(Mails)).dead === 1, SLOW);
  await consumer.close();
  await app.queues.enqueue(Mails, 'x'.repeat(1_000), { orderingKey: 'acme/ann' });
  await app.queues.enqueue(Mails, 'later', { delay: HOUR });
  await app.queues.cancel(Mails, (await app.queues.enqueue(Mails, 'cancelled')).id);
  await app.queues.publish(News, 'hello');
  await app.workflows.run(Order, 1, { id: 'acme/1' });
  await app.workflows.begin(Order, HOUR, { id: 'other/1' });
  await vi.waitUntil(async () => (await app.workflows.get(Order, 'other/1'))?.status === 'waiting', SLOW);
  await app.backup(backup);
  await expect(inspect({ directory })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_LOCKED' });
}, 60_000);

test('troupe data exports the entities, jobs and runs of one key prefix from a backup', SLOW, async () => {
  const { code, stdout, stderr } = await troupe(['data', 'export', backup, '--prefix', 'acme/']);
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  const state = { cents: { $type: 'bigint', value: '5' }, tags: { $type: 'Set', value: ['vip'] } };
  expect(linesOf(stdout)).toMatchObject([
    { kind: 'entity', definition: 'Account', key: 'acme/ann', state },
    { kind: 'item', key: 'acme/ann', item: 'vip', value: { $type: 'Date', value: '1970-01-01T00:00:00.000Z' } },
    { kind: 'event', key: 'acme/ann', value: 'vip' },
    { kind: 'job', definition: 'Mails', status: 'ready', payload: 'x'.repeat(1_000) },
    { kind: 'run', id: 'acme/1', output: 'x'.repeat(200_000), history: [{ value: 1 }, {}, { name: 'charge' }] },
  ]);
});

test('troupe data lists a stopped directory by status', SLOW, async () => {
  const { stdout } = await troupe(['data', 'list', directory, '--status', 'dead']);
  expect(linesOf(stdout)).toMatchObject([{ kind: 'job', attempts: 1, error: { message: 'No such mailbox.' } }]);
  expect(stdout).not.toContain('bounces');
});

test('troupe data rejects an unknown status and a file that is no backup', SLOW, async () => {
  expect(await troupe(['data', 'list', backup, '--status', 'done'])).toMatchObject({ code: 2, stdout: '' });
  writeFileSync(join(root, 'notes'), 'These are not the bytes of a backup.');
  const { code, stderr } = await troupe(['data', 'list', join(root, 'notes')]);
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining('TROUPE_BACKUP_MALFORMED') });
});

test('inspect selects by definition and status, and its backup has the same data', SLOW, async () => {
  {
    await using stopped = await inspect({ directory });
    await stopped.backup(join(root, 'offline'));
  }
  await using data = await inspect({ backup: join(root, 'offline') });
  expect(await data.definitions()).toEqual({ entities: ['Account'], queues: ['Mails', 'News'], workflows: ['Order'] });
  const jobs = await Array.fromAsync(data.jobs(), ({ definition, status }) => `${definition} ${status}`);
  expect(jobs.sort()).toEqual(['Mails dead', 'Mails delayed', 'Mails ready', 'News/app ready', 'News/web ready']);
  expect(await Array.fromAsync(data.jobs({ definition: 'News/web' }))).toMatchObject([{ payload: 'hello' }]);
  expect(await Array.fromAsync(data.runs({ status: 'waiting' }))).toMatchObject([{ id: 'other/1' }]);
  expect(await Array.fromAsync(data.entities(), ({ key }) => key)).toEqual(['acme/ann', 'other']);
  expect(() => data.runs({ status: 'ready' as never })).toThrow(/status/);
});

test('a damaged record is reported, and the others are listed', SLOW, async () => {
  const copy = join(root, 'damaged');
  cpSync(directory, copy, { recursive: true });
  const table = await openTable({ path: copy, owner: 'durable 1' });
  const key = Buffer.concat([Buffer.of(1, 7), Buffer.from('Accountacme/ann', 'utf16le').swap16()]);
  await table.commit([[key, table.get(key)?.subarray(0, 20)]]).finally(() => table.close());
  await using data = await inspect({ directory: copy });
  await expect(Array.fromAsync(data.entities())).rejects.toMatchObject({ code: 'TROUPE_ENTITY_UNREADABLE' });
  const onUnreadable = vi.fn();
  expect(await Array.fromAsync(data.entities({ onUnreadable }))).toMatchObject([{ key: 'other' }]);
  expect(onUnreadable.mock.calls).toMatchObject([[{ definition: 'Account', key: 'acme/ann' }]]);
});

test('instances keep their data, although their classes are not loaded', () => {
  const money = instanceFrom({ name: 'shop.Money', data: { cents: 5n } });
  const standard = [new Headers({ a: '1' }), new URLSearchParams('b=2'), new URL('https://example.com/')];
  expect(JSON.parse(toJson([money, ...standard, new AggregateError([7], 'all')]))).toEqual([
    { $type: 'instance', registeredName: 'shop.Money', value: { cents: { $type: 'bigint', value: '5' } } },
    { $type: 'Headers', value: [['a', '1']] },
    { $type: 'URLSearchParams', value: [['b', '2']] },
    { $type: 'URL', value: 'https://example.com/' },
    { $type: 'Error', value: { name: 'AggregateError', message: 'all', errors: [7] } },
  ]);
});

test('values that JSON lacks are tagged', () => {
  const cyclic: unknown[] = [new Map([[1, Number.NaN]]), Uint8Array.of(255), undefined, { $type: 'Map' }];
  cyclic.push(cyclic);
  expect(JSON.parse(toJson(cyclic))).toEqual([
    { $type: 'Map', value: [[1, { $type: 'number', value: 'NaN' }]] },
    { $type: 'Uint8Array', value: '/w==' },
    { $type: 'undefined' },
    { $type: 'Object', value: { $type: 'Map' } },
    { $type: 'cycle' },
  ]);
});
