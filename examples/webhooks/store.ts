/** Starts Troupe on a directory, or as one of several processes on PostgreSQL. It reads DATA, DATABASE_URL and THREADS. */
import type { Logger } from 'pino';
import { type ClusterRole, createSystem } from 'troupe';
import * as durable from 'troupe/durable';
import { postgres } from 'troupe/postgres';
import { Deliveries } from './deliveries.ts';
import { Subscription, Verification } from './subscription.ts';

export type Release = Pick<durable.StartOptions, 'entities' | 'workflows'> & { readonly version: number };

const FIRST: Release = { version: 1, entities: [Subscription], workflows: [Verification] };

export async function openStore(role: ClusterRole, logger: Logger, { version, ...definitions }: Release = FIRST) {
  const { DATA: directory = 'data', DATABASE_URL: connectionString, THREADS = '2' } = process.env;
  const system = await createSystem({
    nodes: role === 'client' || THREADS === '0' ? 'inline' : Number(THREADS),
    logger,
    handleSigterm: false,
    ...(connectionString && { cluster: postgres({ connectionString, name: 'webhooks', role, version }) }),
  });
  const { queues } = await durable.start(system, {
    ...definitions,
    queues: [Deliveries],
    storage: connectionString ? { postgres: { connectionString } } : { directory },
  });
  return { system, queues };
}
