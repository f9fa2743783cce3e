import { join } from 'node:path';
import { openVolume } from '@troupe/storage';
import { createSystem } from 'troupe';
import { type Sagas, StepRejection, start } from 'troupe/saga';
import { beforeEach, describe, expect, it } from 'vitest';
import { testDirectory } from '../directories.ts';
import { Changed, Order, Replaced, script, Upgraded } from './fixtures/scripted.ts';
import { Ledger, Transfer } from './fixtures/transfer.ts';

const SLOW = { timeout: 30_000 };
let storage: { directory: string };

const openLog = () => openVolume({ path: join(storage.directory, 'saga-log'), owner: 'saga/Order' });

beforeEach(async () => {
  Object.assign(script, { calls: [], behaviours: {} });
  const directory = testDirectory();
  storage = { directory };
});

describe.each([
  ['a local log', {}],
  ['a replicated log', { nodes: ['main'] }],
])('with %s', (_name, placement) => {
  it('resumes after a restart, rejects changed steps, and sets aside an unknown version', SLOW, async () => {
    await using system = await createSystem({ logLevel: 'fatal' });
    const options = { name: 'orders', storage, ...placement };
    {
      await using sagas = await start(system, { saga: Order, ...options });
      await sagas.run('first', { id: 'done' });
      const { promise: isShipping, resolve } = Promise.withResolvers<AbortSignal>();
      script.behaviours['ship'] = ({ signal }) => new Promise(() => resolve(signal));
      await sagas.begin('second', { id: 'open' });
      const signal = await isShipping;
      await sagas.close();
      expect(signal.aborted).toBe(true);
    }
    Object.assign(script, { calls: [], behaviours: {} });
    const changed = { code: 'TROUPE_SAGA_DEFINITION_CHANGED', data: { id: 'open' } };
    await expect(start(system, { saga: Changed, ...options })).rejects.toMatchObject(changed);
    {
      await using sagas = await start(system, { saga: Replaced, ...options, unfinishedMax: 1 });
      await expect(sagas.wait('open')).rejects.toMatchObject(changed);
      await expect(sagas.cancel('open')).rejects.toMatchObject(changed);
      expect((await sagas.run('other')).status).toBe('completed');
      expect([(await sagas.get('open'))?.status, (await sagas.metrics()).setAside]).toEqual(['running', 1]);
      script.calls = [];
    }
    await using sagas = await start(system, { saga: Upgraded, ...options });
    expect(await sagas.wait('open')).toMatchObject({ status: 'completed', version: 1, data: 'second' });
    expect(await sagas.run('first', { id: 'done' })).toMatchObject({ status: 'completed', version: 1 });
    expect(await sagas.run('third')).toMatchObject({ status: 'completed', version: 2 });
    expect(script.calls).toEqual(['ship', 'reserve', 'deliver']);
  });
});

it('keeps a parked saga on disk while the log is compacted', SLOW, async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  const options = { saga: Order, storage, finishedMax: 5 };
  const decline = (): never => {
    throw new StepRejection('no');
  };
  {
    await using sagas = await start(system, options);
    script.behaviours = { ship: decline, 'undo reserve': decline };
    await sagas.run(0, { id: 'parked' });
    script.behaviours = {};
    for (let round = 0; round < 20; round++) await Promise.all(Array.from({ length: 50 }, () => sagas.run(round)));
  }
  const volume = await openLog();
  const { firstIndex, lastIndex } = volume.open('sagas');
  await volume.close();
  expect([lastIndex > 5_000, lastIndex - firstIndex < 2_000]).toEqual([true, true]);
  await using sagas = await start(system, options);
  expect((await sagas.metrics()).stored).toMatchObject({ failed: 1, completed: 5 });
  await sagas.retry('parked');
  expect((await sagas.wait('parked')).status).toBe('compensated');
});

it('reopens the log after a failed write, and stores the result without repeating its action', SLOW, async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await using sagas = await start(system, { saga: Order, storage });
  // Opening the volume again revokes the orchestrator's handle.
  script.behaviours['ship'] = async ({ epoch }) => epoch === 1 && (await (await openLog()).close());
  expect((await sagas.run(1)).status).toBe('completed');
  expect(script.calls).toEqual(['reserve', 'pay', 'pack', 'ship']);
});

it('rejects a log with a record of a later format', async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await (await start(system, { saga: Order, storage })).close();
  const volume = await openLog();
  volume.open('sagas').write({ append: { from: 1, entries: [Uint8Array.of(0x92, 2, 0xa1, 0x61)] } });
  await volume.sync();
  await volume.close();
  await expect(start(system, { saga: Order, storage })).rejects.toMatchObject({ code: 'TROUPE_SAGA_RECORD_MALFORMED' });
});

it("rejects another saga's directory", async () => {
  await using system = await createSystem({ logLevel: 'fatal' });
  await (await start(system, { saga: Order, storage })).close();
  await expect(start(system, { saga: Changed, storage })).rejects.toMatchObject({ code: 'TROUPE_STORAGE_OWNER' });
});

describe('when the thread of the orchestrator dies', () => {
  async function interrupt(
    sagas: Sagas<{ stallsUntilAfter: number; isDeclined?: boolean }, unknown>,
    kill: (node: string) => Promise<void>,
  ) {
    const { epoch, node } = await sagas.metrics();
    const outcomes = Promise.all([
      sagas.run({ stallsUntilAfter: epoch }, { id: 'a' }),
      sagas.run({ stallsUntilAfter: epoch, isDeclined: true }, { id: 'b' }),
    ]);
    await expect
      .poll(async () => (await sagas.list()).map(({ steps }) => steps[1]?.status), SLOW)
      .toEqual(['running', 'running']);
    await kill(node);
    expect((await outcomes).map(({ status }) => status)).toEqual(['completed', 'compensated']);
    return node;
  }

  it('its next incarnation resumes the sagas, and pending calls get their outcomes', SLOW, async () => {
    await using system = await createSystem({ nodes: ['n1'], logLevel: 'fatal' });
    const env = await system.spawn(Ledger, undefined, { node: 'main' });
    await using sagas = await start(system, { saga: Transfer, env, node: 'n1', storage });
    await interrupt(sagas, (node) => system.kill(node));
    expect(await env.ask.applied()).toEqual(['Transfer/a/credit', 'Transfer/a/debit']);
    expect((await sagas.metrics()).totals.resumed).toBe(2);
  });

  it('a standby takes over a replicated log', { timeout: 60_000 }, async () => {
    const nodes = ['n1', 'n2', 'n3'];
    await using system = await createSystem({
      nodes: nodes.map((name) => ({ name, restarts: 0 })),
      logLevel: 'fatal',
    });
    const env = await system.spawn(Ledger, undefined, { node: 'main' });
    await using sagas = await start(system, { saga: Transfer, env, nodes, storage, lease: 1_500 });
    const killed = await interrupt(sagas, (node) => system.kill(node));
    expect(await env.ask.applied()).toEqual(['Transfer/a/credit', 'Transfer/a/debit']);
    expect((await sagas.metrics()).node).not.toBe(killed);
  });
});
