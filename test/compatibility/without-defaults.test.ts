/**
 * Without the option `defaults`, release 01bdd1b4 behaved differently. Its data opens as the upgrade guide describes.
 * `record/without-defaults.ts` shows what each sample holds.
 */
import { join } from 'node:path';
import * as entity from 'troupe/entity';
import * as lock from 'troupe/lock';
import { hasNatsServer, startNats } from 'troupe/nats/testing';
import * as queue from 'troupe/queue';
import * as saga from 'troupe/saga';
import * as workflow from 'troupe/workflow';
import { expect, it } from 'vitest';
import { unpackSample } from './fixtures/samples.ts';
import { quietSystem } from './fixtures/services.ts';
import { drain } from './fixtures/stores/stores.ts';
import * as app from './fixtures/without-defaults.ts';

const EVENTUALLY = { timeout: 60_000 };
const unpack = (name: string) => unpackSample('01bdd1b4', `without-defaults-${name}`);

it('a workflow run keeps its rules, also after continueAsNew, and a new run has the current ones', async () => {
  using sample = unpack('runs');
  await using system = await quietSystem();
  const { Ruled, Child } = app;
  const runs = await workflow.start(system, { workflows: [Ruled, Child], storage: { directory: sample.path } });
  for (const id of ['child 2', 'bug 2']) await runs.begin(Ruled, false, { id });
  for (const id of ['child', 'bug', 'retries', 'child 2', 'bug 2']) await runs.send(Ruled, id, 'go', undefined);
  expect(await runs.result(Ruled, 'child')).toBe('child#1/only');
  expect(await runs.result(Ruled, 'retries')).toBe('gave up');
  await expect(runs.result(Ruled, 'bug')).rejects.toThrow('a bug');
  expect((await runs.get(Ruled, 'bug'))?.status).toBe('failed');
  expect(await runs.result(Ruled, 'child 2')).not.toBe('child 2#1/only');
  await expect.poll(async () => (await runs.get(Ruled, 'bug 2'))?.status, EVENTUALLY).toBe('parked');
});

it('an ended workflow run is kept until its retention is lowered', async () => {
  using sample = unpack('runs');
  for (const [Receipt, status] of [
    [app.receipts(), 'completed'],
    [app.receipts(1_000), undefined],
  ] as const) {
    await using system = await quietSystem();
    const runs = await workflow.start(system, { workflows: [Receipt], storage: { directory: sample.path } });
    await expect.poll(async () => (await runs.get(Receipt, 'ended'))?.status, EVENTUALLY).toBe(status);
  }
});

it('a saga that is compensating does not return to its failed step', async () => {
  using sample = unpack('saga');
  await using system = await quietSystem();
  const sagas = await saga.start(system, { saga: app.Order, storage: { directory: sample.path } });
  expect((await sagas.wait('a')).status).toBe('compensated');
});

it('an entity sets a stored message aside if its handler uses ref.tell, and applies it after the edit', async () => {
  using sample = unpack('inbox');
  for (const isEdited of [false, true]) {
    await using system = await quietSystem();
    const Till = app.till(isEdited);
    const entities = await entity.start(system, { entities: [Till, app.Book], storage: { directory: sample.path } });
    const setAside = () => Array.fromAsync(entities.setAside(Till, { key: 'a' }));
    await expect.poll(setAside, EVENTUALLY).toMatchObject([{ error: { code: 'TROUPE_ENTITY_TELL_INVALID' } }]);
    if (isEdited) for (const { id } of await setAside()) await entities.retry(Till, 'a', id);
    await expect.poll(() => system.entity(app.Book, 'book').ask.count(), EVENTUALLY).toBe(Number(isEdited));
  }
});

it('an entity finds its old request ids in a custom store without acceptsAnyType', async () => {
  using sample = unpack('request-ids');
  await using system = await quietSystem();
  const storage = await app.customStore(system, sample.path, 'shop');
  await entity.start(system, { entities: [app.Book], storage });
  const { ask } = system.entity(app.Book, 'book');
  expect([await ask.add(undefined, { requestId: '0' }), await ask.count()]).toEqual([1, app.REQUEST_IDS]);
});

it.each([
  ['no-id', 'shop'],
  ['no-id', ''],
  ['empty-id', ''],
  ['own-id', 'shop'],
])("an entity's unconfirmed messages reach a queue once, from %s to the storeId '%s'", async (name, storeId) => {
  using sample = unpack(name);
  await using system = await quietSystem();
  const queues = await queue.start(system, { queues: [app.Jobs], storage: { directory: join(sample.path, 'jobs') } });
  const storage = await app.customStore(system, join(sample.path, 'shop'), storeId);
  await entity.start(system, { entities: [app.Shop], storage });
  await system.entity(app.Shop, 'a').ask.order(['sugar']);
  await expect.poll(async () => (await queues.stats(app.Jobs)).depth, EVENTUALLY).toBeGreaterThan(2);
  expect(await drain(queues, app.Jobs as never)).toEqual(['tea', 'milk', 'sugar']);
});

it.skipIf(!hasNatsServer())(
  'the private locks and sagas of a process need local: true (needs nats-server)',
  async () => {
    using sample = unpack('private');
    await using broker = await startNats();
    await using system = await app.clusteredSystem(broker.urls);
    const storage = (name: string) => ({ directory: join(sample.path, name) });
    const startLocks = (options: object) => lock.start(system, { storage: storage('locks'), ...options });
    const startSagas = (options: object) =>
      saga.start(system, { saga: app.Export, storage: storage('sagas'), ...options });
    for (const start of [startLocks, startSagas]) {
      await expect(start({})).rejects.toThrow('local: true');
      await expect(start({ processes: ['a'] })).rejects.toMatchObject({ code: expect.stringMatching(/^TROUPE_/) });
    }
    const locks = await startLocks({ local: true });
    expect(await locks.info('held')).toMatchObject({ owner: 'ann', token: 1 });
    expect((await locks.lock('new')).token).toBeGreaterThan(1);
    expect((await (await startSagas({ local: true })).wait('a')).status).toBe('completed');
  },
);
