/** A single group with `quiesceTicks` has no failure detector. Its client must wake it when the leader does not answer. */
import { setTimeout as wait } from 'node:timers/promises';
import { createSystem } from 'troupe';
import { type KeyValueHandle, KeyValueStore, start } from 'troupe/raft';
import { expect, it } from 'vitest';
import { Hog } from './fixtures/ledger.ts';
import { Quiescing } from './fixtures/store.ts';

const nodes = ['n1', 'n2', 'n3'];
const PATIENT = { timeout: 30_000 };

async function untilQuiescent(handle: KeyValueHandle): Promise<void> {
  const isQuiescent = async () =>
    (await handle.status()).values().every((status) => !(status instanceof Error) && status.isQuiescent);
  while (!(await isQuiescent())) await wait(20);
}

it('a quiescent group expires leases, feeds watches and replaces a leader that hangs', async () => {
  await using system = await createSystem({ nodes, logLevel: 'fatal' });
  await using handle = await start(system, { machine: Quiescing, nodes, storage: 'memory' });
  using store = new KeyValueStore(handle);
  await store.put('leased', 1, { lease: await store.grantLease(1_000, PATIENT) });
  const changes = store.watch({ after: 0 });
  const next = async () => (await changes.next()).value;
  expect(await next()).toMatchObject({ kind: 'put', key: 'leased' });
  expect(await next()).toMatchObject({ key: 'leased' });
  expect(await store.get('leased', PATIENT)).toBeNull();

  await untilQuiescent(handle);
  const leader = handle.leader as string;
  (await system.spawn(Hog, undefined, { node: leader, restart: 'temporary' })).tell.hang();
  await store.put('after', 2, PATIENT);
  expect(handle.leader).not.toBe(leader);
  expect(await next()).toMatchObject({ kind: 'put', key: 'after' });
  await changes.return();
  await system.kill(leader);
}, 120_000);

it('a quiescent leader checks its followers again before it removes a member', async () => {
  await using system = await createSystem({ nodes, logLevel: 'fatal' });
  await using handle = await start(system, { machine: Quiescing, nodes, storage: 'memory' });
  await handle.propose({ kind: 'put', key: 'k', value: 1 }, PATIENT);
  await untilQuiescent(handle);
  const [hung, healthy] = nodes.filter((node) => node !== handle.leader) as [string, string];
  await system.kill(hung);
  await expect(handle.remove(healthy, { timeout: 1_500 })).rejects.toMatchObject({ code: 'TROUPE_RAFT_QUORUM_SILENT' });
}, 120_000);
