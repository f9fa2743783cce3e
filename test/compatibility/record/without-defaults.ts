/**
 * `node without-defaults.ts FOLDER` records data whose handling depended on the option `defaults`. Only release 01bdd1b4
 * runs it. `../without-defaults.test.ts` opens the samples.
 */
import { cpSync, mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { System } from 'troupe';
import * as entity from 'troupe/entity';
import * as lock from 'troupe/lock';
import { startNats } from 'troupe/nats/testing';
import * as queue from 'troupe/queue';
import * as saga from 'troupe/saga';
import * as workflow from 'troupe/workflow';
import { packSample } from '../fixtures/samples.ts';
import { quietSystem } from '../fixtures/services.ts';
import { mode } from '../fixtures/stores/definitions.ts';
import { becomes } from '../fixtures/stores/stores.ts';
import * as app from '../fixtures/without-defaults.ts';

const [output = ''] = process.argv.slice(2);
mode.isRecording = true;
// Stored errors would have local paths in their stacks.
Error.stackTraceLimit = 0;

/** Records a copy of the open stores, which is what a crash leaves behind. */
async function record(name: string, write: (system: System, directory: string) => Promise<unknown>): Promise<void> {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'sample-'));
  const [live, copy] = [join(folder.path, 'live'), join(folder.path, 'copy')];
  await write(await quietSystem(), live);
  cpSync(live, copy, { recursive: true });
  packSample(copy, join(output, 'samples', `without-defaults-${name}.json`), [folder.path, process.cwd()]);
}

await record('runs', async (system, directory) => {
  const Receipt = app.receipts();
  const runs = await workflow.start(system, { workflows: [app.Ruled, app.Child, Receipt], storage: { directory } });
  for (const id of ['child', 'bug', 'retries']) await runs.begin(app.Ruled, false, { id });
  await runs.run(Receipt, undefined, { id: 'ended' });
});

await record('saga', async (system, directory) => {
  const sagas = await saga.start(system, { saga: app.Order, storage: { directory } });
  await sagas.begin(undefined, { id: 'a' });
  await becomes(async () => (await sagas.get('a'))?.status, 'compensating');
});

await record('inbox', async (system, directory) => {
  const Till = app.till(false);
  await entity.start(system, { entities: [Till, app.Book], storage: { directory } });
  await system.entity(Till, 'a').send.pay();
});

await record('request-ids', async (system, directory) => {
  await entity.start(system, { entities: [app.Book], storage: await app.customStore(system, directory, 'shop') });
  const { ask } = system.entity(app.Book, 'book');
  for (let id = 0; id < app.REQUEST_IDS; id += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => ask.add(undefined, { requestId: `${id + at}` })));
});

for (const [name, storeId] of Object.entries(app.STORE_IDS))
  await record(name, async (system, directory) => {
    const store = await app.customStore(system, join(directory, 'shop'), storeId);
    const queues = await queue.start(system, { queues: [app.Jobs], storage: { directory: join(directory, 'jobs') } });
    let hasOrder = false;
    // The sender never saves that the queue has accepted its messages.
    const save: typeof store.save = (changes) => {
      if (hasOrder) return app.never();
      hasOrder = changes.some(({ type }) => type === 'Shop');
      return store.save(changes);
    };
    await entity.start(system, { entities: [app.Shop], storage: { ...store, save } });
    await system.entity(app.Shop, 'a').ask.order(['tea', 'milk']);
    await becomes(async () => (await queues.stats(app.Jobs)).depth, 2);
  });

{
  await using broker = await startNats();
  await record('private', async (_system, directory) => {
    const system = await app.clusteredSystem(broker.urls);
    const locks = await lock.start(system, { storage: { directory: join(directory, 'locks') } });
    await locks.lock('held', { owner: 'ann', ttl: 2 ** 31 - 1, autoRenew: false });
    const sagas = await saga.start(system, { saga: app.Export, storage: { directory: join(directory, 'sagas') } });
    await sagas.begin(undefined, { id: 'a' });
  });
}
process.exit();
