import { createSystem } from 'troupe';
import { start } from 'troupe/membership';
import { expect, it } from 'vitest';
import { until } from '../until.ts';
import { Observer } from './fixtures/observer.ts';

const WAIT = { timeout: 100_000 };

it('tracks joins, leaves, a restarted thread and a failure, from the program and from an actor', async () => {
  await using system = await createSystem({
    nodes: [{ name: 'n1' }, { name: 'n2' }],
    logLevel: 'fatal',
  });
  await using cluster = await start(system, {
    nodes: { a: { node: 'n1', role: 'primary' }, b: { node: 'n2', role: 'primary' }, c: 'main' },
    resolver: { strategy: 'keep-majority' },
    probeInterval: 50,
    ...WAIT,
  });
  const observer = await system.spawn(Observer, undefined, { node: 'n2' });
  expect(await observer.ask.watch()).toBe(true);

  expect(await cluster.join('d', { node: 'n1', metadata: { zone: 'east' }, ...WAIT })).toMatchObject({
    status: 'active',
    joinOrder: 1,
    metadata: { zone: 'east' },
  });
  await cluster.leave('d');
  await until(async () => (await observer.ask.watched()).includes('d left'));

  // A restart discards the update, so the old metadata returns only if the new incarnation overrides the record.
  await cluster.update('a', { metadata: { updated: 'yes' } });
  await cluster.until(() => cluster.member('a')?.metadata['updated'] === 'yes', WAIT);
  await system.kill('n1');
  await cluster.until(
    () => cluster.member('a')?.status === 'active' && !cluster.member('a')?.metadata['updated'],
    WAIT,
  );
  await until(async () => (await observer.ask.holder('primary')) === 'a');

  await system.stop((await system.whereis('swim:membership/a')) as never);
  await cluster.until(() => cluster.member('a')?.status === 'failed' && cluster.holder('primary')?.id === 'b', WAIT);
  await until(async () => (await observer.ask.holder('primary')) === 'b');
  expect(cluster.member('d')?.status).toBe('left');
});

it('lets the system drain while a handle is open', async () => {
  await using system = await createSystem({ nodes: [{ name: 'n1' }], logLevel: 'fatal' });
  const cluster = await start(system, { nodes: ['n1'], ...WAIT });
  await system.drain(Number.POSITIVE_INFINITY);
  expect(cluster.closed).toBe(true);
});
