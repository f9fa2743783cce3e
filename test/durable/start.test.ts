import { createSystem } from 'troupe';
import { attach, start } from 'troupe/durable';
import * as entity from 'troupe/entity';
import * as queue from 'troupe/queue';
import { expect, test } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Cart, Emails, Order, SHOP, Stock } from './shop.fixture.ts';

const PATIENT = { timeout: 20_000 };

test.each([
  ['a directory', { nodes: 2 }, {}],
  ['Raft', {}, { nodes: ['main'] }],
])('runs all three on one set of shards in %s, and resumes them together', async (_, threads, placement) => {
  await using system = await createSystem({ ...threads, logLevel: 'error', askTimeout: 20_000 });
  const options = { ...SHOP, ...placement, storage: { directory: testDirectory() } };
  {
    await using app = await start(system, options);
    await system.entity(Cart, 'ann').ask.checkOut(200);
    await expect.poll(() => app.workflows.get(Order, 'ann-1'), PATIENT).toBeDefined();
    const { parts } = await system.health();
    expect(parts.filter(({ type }) => type === 'shards')).toMatchObject([{ kind: 'durable', state: 'ok' }]);
  }
  await using app = await start(system, options);
  expect(await app.workflows.result(Order, 'ann-1')).toBe(1);
  const emails: string[] = [];
  app.queues.consume(Emails, ({ payload }) => emails.push(payload));
  await expect.poll(() => emails.toSorted(), PATIENT).toEqual(['ann-1', 'shipped']);
  const keys: string[] = [];
  for await (const key of app.entities.keys(Stock)) keys.push(key);
  expect(keys).toEqual(['tea']);
});

test('lists the parts that have definitions, and attaches to each under its default name', async () => {
  await using system = await createSystem({ logLevel: 'error' });
  await using app = await start(system, { name: 'shop', queues: [Emails], storage: 'memory' });
  expect((await system.services()).map(({ kind, name }) => `${kind} ${name}`)).toEqual([
    'durable shop',
    'queue queues',
  ]);
  await (await queue.attach(system)).enqueue(Emails, 'first');
  {
    await using other = await attach(system, { name: 'shop' });
    await other.queues.enqueue(Emails, 'second');
  }
  expect(await app.queues.list()).toMatchObject([{ ready: 2 }]);
  await expect(attach(system)).rejects.toMatchObject({ code: 'TROUPE_SERVICE_NOT_RUNNING' });
  await expect(app.workflows.begin(Order, 0)).rejects.toMatchObject({ code: 'TROUPE_WORKFLOW_UNKNOWN' });
});

test('does not start beside a separate service, and leaves that service running', async () => {
  await using system = await createSystem({ logLevel: 'error' });
  const queues = await queue.start(system, { queues: [Emails], storage: 'memory' });
  await expect(start(system, { ...SHOP, storage: 'memory' })).rejects.toThrow(/running queue services/);
  await queues.enqueue(Emails, 'first');
  await entity.start(system, { entities: [Stock], storage: 'memory' });
  expect(await system.entity(Stock, 'tea').ask.take()).toBe(1);
});

test.each([
  { storage: 'memory' },
  { ...SHOP },
  { ...SHOP, storage: null },
  { entities: [Emails], storage: 'memory' },
  { queues: Emails, storage: 'memory' },
  { workflows: null, storage: 'memory' },
  { queue: [Emails], storage: 'memory' },
])('rejects invalid options (%#)', async (options) => {
  await using system = await createSystem({ logLevel: 'error' });
  await expect(start(system, options as never)).rejects.toMatchObject({ code: 'TROUPE_OPTION_INVALID' });
});
