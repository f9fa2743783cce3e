/** Moves the service's data from a directory to PostgreSQL, to a Raft group and back to a directory. */
import { join } from 'node:path';
import { testDirectory } from '@troupe/test/directories';
import { hasPostgres, startPostgres } from '@troupe/test/postgres';
import { createSystem } from 'troupe';
import { type StartOptions, start } from 'troupe/durable';
import { followEvents } from 'troupe/entity';
import { expect, test } from 'vitest';
import { SECRET } from './customer.ts';
import { Deliveries } from './deliveries.ts';
import { Audit, Trial } from './move.fixture.ts';
import { Subscription, Verification } from './subscription.ts';

const DAY = 24 * 3_600_000;
const PATIENT = { timeout: 60_000 };
/** No request is sent to it, because `fetch` answers a data URL itself. */
const TARGET = { url: 'data:,', secret: SECRET };
const SERVICE = { entities: [Subscription, Audit], queues: [Deliveries], workflows: [Verification, Trial] };

test.skipIf(!hasPostgres)(
  'the data of webhooks moves through every store (needs postgres)',
  { timeout: 300_000 },
  async () => {
    await using server = await startPostgres();
    const root = testDirectory();
    const postgres = { connectionString: server.connectionString, query_timeout: 60_000 };
    const [first, backup] = [join(root, 'first'), join(root, 'raft.backup')];
    const stores: Pick<StartOptions, 'storage' | 'nodes'>[] = [
      { storage: { directory: first } },
      { storage: { postgres, restore: { directory: first } } },
      { storage: { directory: join(root, 'raft'), restore: { postgres } }, nodes: ['main', 'n1', 'n2'] },
      { storage: { directory: join(root, 'last'), restore: backup } },
    ];
    const published: string[] = [];
    let original: { reply: { count: number; cursor: string }; kept: unknown } | undefined;

    for (const [stop, store] of stores.entries()) {
      await using system = await createSystem({
        nodes: 2,
        logLevel: 'fatal',
        askTimeout: 60_000,
      });
      await using app = await start(system, { ...SERVICE, ...store });
      const [acme, audit] = [system.entity(Subscription, 'acme'), system.entity(Audit, 'acme')];
      if (stop === 0) {
        await acme.ask.configure(TARGET);
        await acme.ask.activate(TARGET.url);
        await app.workflows.begin(Trial, 30 * DAY, { id: 'long' });
        await app.workflows.schedule(Trial, 'yearly', { cron: '0 0 1 7 *', input: DAY });
        const payload = { subscription: 'acme', ...TARGET, event: { id: 'digest', type: 'digest' } };
        await app.queues.schedule(Deliveries, 'digest', { cron: '0 0 1 7 *', payload });
        await expect.poll(() => app.workflows.get(Trial, 'long'), PATIENT).toMatchObject({ status: 'waiting' });
      }

      // A repeated request gets its first reply. The sleeping run and the schedules keep their times.
      const reply = await audit.ask.note('created', { requestId: 'first' });
      const kept = [
        await app.workflows.get(Trial, 'long'),
        await app.workflows.schedules(Trial),
        await app.queues.schedules(Deliveries),
      ];
      original ??= { reply, kept };
      expect({ reply, kept }).toEqual(original);
      expect(kept).toMatchObject([{ pending: [{ kind: 'sleep' }] }, [{ name: 'yearly' }], [{ name: 'digest' }]]);

      // The cursor from the first store continues, and the events that are published again are queued once.
      await audit.ask.note(`stop ${stop}`);
      const events = await Array.fromAsync(followEvents(audit, { after: original.reply.cursor, live: false }));
      expect(events.map(({ event }) => event)).toEqual(stores.slice(0, stop + 1).map((_, index) => `stop ${index}`));
      published.push(`event-${stop}`);
      for (const id of published) expect(await acme.ask.publish({ id, type: 'moved' })).toBe(true);
      await expect.poll(() => app.queues.stats(Deliveries), PATIENT).toMatchObject({ ready: published.length });

      if (stop > 0) expect(await app.workflows.result(Trial, `short-${stop - 1}`, PATIENT)).toBe('ended');
      await app.workflows.begin(Trial, 1_000, { id: `short-${stop}` });
      if (store.nodes !== undefined) await app.backup(backup);
      if (stop < stores.length - 1) continue;
      const delivered: string[] = [];
      app.queues.consume(Deliveries, ({ payload }) => void delivered.push(payload.event.id));
      await expect.poll(() => delivered, PATIENT).toEqual(published);
    }
  },
);
