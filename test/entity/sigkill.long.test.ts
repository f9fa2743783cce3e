/**
 * Kills processes with SIGKILL at random moments. No acknowledged change may be lost, and none may be applied twice. Set
 * `TROUPE_KILLS` for more kills.
 */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { EntityStoreOption } from 'troupe/entity';
import { hasNatsServer } from 'troupe/nats/testing';
import { describe, expect, it } from 'vitest';
import { sharedBroker } from '../cluster/fixtures/systems.ts';
import { testDirectory } from '../directories.ts';
import { Writers } from './fixtures/writers.ts';
import { hasPostgres, startPostgres } from './postgres.fixture.ts';

const IS_SHORT = process.env['TROUPE_LONG'] === 'short';
const KILLS = Number(process.env['TROUPE_KILLS'] ?? (IS_SHORT ? 2 : 12));
const NAMES = ['a', 'b', 'c'];
const RETRIABLE = /^\w: TROUPE_(ENTITY_OUTCOME_UNKNOWN|ENTITY_STORE_UNAVAILABLE|ASK_TIMEOUT)/;

it(`loses and repeats no change in one process that is killed ${KILLS} times`, {
  timeout: KILLS * 60_000,
}, async () => {
  const folder = testDirectory();
  await using writers = new Writers();
  const start = (nodes: number) => writers.start('a', { store: { directory: folder }, nodes });
  let startup = 0;
  for (let kill = 0; kill < KILLS; kill++) {
    const before = performance.now();
    start(kill % 2);
    // Every third kill interrupts the startup.
    if (kill % 3 === 2) await sleep(startup * (0.5 + Math.random() / 2));
    else {
      await writers.progress();
      startup = performance.now() - before;
      await sleep(Math.random() * 200);
    }
    expect(await writers.stop('a', 'SIGKILL')).toBe('SIGKILL');
  }
  start(0);
  await writers.progress();
  expect([writers.violations, writers.errors]).toEqual([[], []]);
});

describe.skipIf(!hasNatsServer())('three processes (needs nats-server)', { timeout: 120_000 + KILLS * 60_000 }, () => {
  const servers = sharedBroker();

  function cluster(name: string, storeOf: (process: string) => EntityStoreOption) {
    const writers = new Writers();
    const start = (process: string, version: number) =>
      writers.start(process, {
        store: storeOf(process),
        nodes: process === 'a' ? 1 : 0,
        cluster: { servers, name, process, version: `${version}` },
      });
    /** Waits until every shard has one owner, every process has its share, and every caller gets replies. */
    const settled = async () => {
      const shards = () => NAMES.map((process) => writers.shards(process));
      await writers.until(() => shards().reduce((a, b) => a + b) === 256 && Math.min(...shards()) > 65);
      await writers.progress();
    };
    return Object.assign(writers, { launch: start, settled });
  }

  async function upgradeInvisibly(writers: ReturnType<typeof cluster>, names: readonly string[]) {
    for (const name of NAMES) writers.launch(name, 1);
    await writers.settled();
    // Processes that start together may claim the same shards at first.
    writers.errors.length = 0;
    for (const name of names) {
      expect(await writers.stop(name, 'SIGTERM')).toBe(0);
      await writers.progress();
      writers.launch(name, 2);
      await writers.until(() => writers.shards(name) > 65);
      await writers.progress();
    }
    expect([writers.violations, writers.errors]).toEqual([[], []]);
  }

  it.skipIf(!hasPostgres)(
    'upgrades with SIGTERM and with SIGKILL on PostgreSQL (needs postgres)',
    { tags: 'full' },
    async () => {
      await using postgres = await startPostgres();
      await using writers = cluster('postgres', () => ({ postgres: { connectionString: postgres.connectionString } }));
      await upgradeInvisibly(writers, IS_SHORT ? ['a'] : NAMES);

      // Each step upgrades one process. Meanwhile that process or another is killed, often during the handoff.
      for (let step = 0; step < KILLS / 2; step++) {
        const [name, victim] = [NAMES[step % 3], NAMES[Math.floor(Math.random() * 3)]] as [string, string];
        const versionOf = (process: string) => Math.floor(step / 3) + (NAMES.indexOf(process) <= step % 3 ? 3 : 2);
        const upgrade = writers.stop(name, victim === name ? 'SIGKILL' : 'SIGTERM');
        await sleep(Math.random() * 100);
        if (victim !== name)
          await writers.stop(victim, 'SIGKILL').then(() => writers.launch(victim, versionOf(victim)));
        await upgrade;
        writers.launch(name, versionOf(name));
        // This kill interrupts the rebalancing.
        await writers.until(() => writers.shards(name) > 0);
        await writers.stop(name, 'SIGKILL');
        writers.launch(name, versionOf(name));
        await writers.progress();
      }
      if (!IS_SHORT) {
        // This process does not come back, so the others must evict it.
        await writers.stop('b', 'SIGKILL');
        await writers.until(() => writers.shards('a') + writers.shards('c') === 256);
        writers.launch('b', 1_000);
        await writers.progress();
      }
      expect([writers.violations, writers.errors.filter((error) => !RETRIABLE.test(error))]).toEqual([[], []]);
    },
  );

  it.skipIf(IS_SHORT)('upgrades with SIGTERM, and survives SIGKILL, on the Raft store', async () => {
    const folder = testDirectory();
    await using writers = cluster('raft', (process) => ({
      raft: { processes: NAMES, storage: { directory: join(folder, process) } },
    }));
    await upgradeInvisibly(writers, NAMES);
    await Promise.all(['a', 'b'].map((name) => writers.stop(name, 'SIGKILL')));
    for (const name of ['a', 'b']) writers.launch(name, 2);
    await writers.progress();
    expect([writers.violations, writers.errors.filter((error) => !RETRIABLE.test(error))]).toEqual([[], []]);
  });
});
