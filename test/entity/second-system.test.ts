import { createSystem, type Logger } from 'troupe';
import * as entity from 'troupe/entity';
import { postgres } from 'troupe/postgres';
import { describe, expect, it, onTestFinished } from 'vitest';
import { eventually, sharedBroker } from '../cluster/fixtures/systems.ts';
import { Stock } from '../durable/shop.fixture.ts';
import { hasPostgres } from './postgres.fixture.ts';

describe.skipIf(!hasPostgres)('a second system without a cluster (needs PostgreSQL)', () => {
  const urls = sharedBroker('PostgreSQL');

  async function open(table: string, isClustered = false, defaults: '0.3' | '0.4' = '0.4') {
    const connectionString = urls[0] as string;
    const warnings: unknown[] = [];
    const [ignore, warn] = [() => {}, (_: unknown, text?: string) => void warnings.push(text)];
    const logger: Logger = { trace: ignore, debug: ignore, info: ignore, warn, error: warn, fatal: warn };
    const system = await createSystem({
      defaults,
      logger,
      handleSigterm: false,
      askTimeout: 60_000,
      ...(isClustered && { cluster: postgres({ connectionString, name: table }) }),
    });
    onTestFinished(() => system[Symbol.asyncDispose]());
    const entities = await entity.start(system, {
      entities: [Stock],
      storage: { postgres: { connectionString, table } },
    });
    return {
      warnings,
      close: () => entities.close(),
      take: (key: string) => system.entity(Stock, key).ask.take(),
      shards: async () => ((await entities.status()).get('main') as { shards: number }).shards,
      health: async () => (await system.health()).parts.find(({ type }) => type === 'shards'),
    };
  }

  it('cannot start, and leaves the first one working', async () => {
    const first = await open('rejecting');
    await first.take('tea');
    await expect(open('rejecting')).rejects.toThrow('another system is using this store');
    expect([await first.shards(), await first.take('tea')]).toEqual([256, 2]);
  });

  it.each([
    ['system', false],
    ['cluster', true],
  ])(
    'takes only the shard that it needs from a %s, and all once it is alone, under the defaults of 0.3 (rejectsSharedTables)',
    async (table, isClustered) => {
      const first = await open(table, isClustered);
      await first.take('tea');
      const second = await open(table, false, '0.3');
      expect([await second.shards(), await first.take('tea'), await second.take('tea')]).toEqual([0, 2, 3]);
      expect(await second.shards()).toBeLessThanOrEqual(1);
      const reason = expect.stringContaining('cluster option');
      for (const { health, warnings } of [first, second]) {
        await eventually(async () => expect(await health()).toMatchObject({ state: 'degraded', reason }));
        expect(warnings).toContainEqual(reason);
      }
      await first.close();
      await eventually(async () => expect(await second.shards()).toBe(256));
    },
  );

  it('is not reported after a restart, or between the processes of a cluster', async () => {
    await (await open('alone')).close();
    const restarted = await open('alone');
    await open('together', true);
    const { warnings } = await open('together', true);
    expect(await restarted.shards()).toBe(256);
    expect([...restarted.warnings, ...warnings].join()).not.toContain('Another system');
  });
});
