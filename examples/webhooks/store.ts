/** Starts Troupe on a directory, or as one of several processes on PostgreSQL. It reads DATA and DATABASE_URL. */
import type { Logger } from 'pino';
import { type ClusterRole, createSystem } from 'troupe';
import * as durable from 'troupe/durable';
import { postgres } from 'troupe/postgres';
import { Deliveries } from './deliveries.ts';
import { Subscription, Verification } from './subscription.ts';

export async function openStore(role: ClusterRole, logger: Logger) {
  const { DATA: directory = 'data', DATABASE_URL: connectionString } = process.env;
  const system = await createSystem({
    defaults: '0.4',
    nodes: role === 'client' ? 'inline' : 2,
    logger,
    handleSigterm: false,
    ...(connectionString && { cluster: postgres({ connectionString, name: 'webhooks', role }) }),
  });
  const { queues } = await durable.start(system, {
    entities: [Subscription],
    queues: [Deliveries],
    workflows: [Verification],
    storage: connectionString ? { postgres: { connectionString } } : { directory },
  });
  return { system, queues };
}
