/** The start-up code of the application's processes. */
import type { System } from '@troupe/actors';
import { currentProcess } from '@troupe/actors/host';
import { type DurableApp, type StartOptions, start } from '@troupe/durable';
import { nats } from '@troupe/nats';
import type { ProcessWorld, SimulatedProcess } from '@troupe/sim';
import { type CreateOptions, createSystem } from '@troupe/threads';
import { compute, type Definitions, definitionsOf, incarnations } from './definitions.ts';
import { duplicateDeliveries } from './late-duplicates.ts';
import type { Host, Run } from './run.ts';

/** What a process offers to clients. */
export interface Application extends Definitions, Pick<System, 'health'> {
  readonly system: System;
  readonly app: DurableApp;
}

export type World = ProcessWorld<Record<string, Application>, Run>;

/** Shorter than the defaults, so that a short fault also evicts a process. */
const SHORT_TIMEOUTS = { peerTimeout: 1_000, evictAfter: 1_500 };

/** The broker and the store. */
export interface Backend {
  cluster(member: { readonly name: string; readonly process: string }): CreateOptions['cluster'] & {};
  storage(process: SimulatedProcess<Run>): StartOptions['storage'];
}

const DEFAULT_BACKEND: Backend = {
  cluster: (member) => nats({ ...member, servers: 'broker:4222' }),
  storage(process) {
    const { topology, store } = process.observed;
    return topology === 'one process with a directory' ? { directory: 'data' } : store.linkFrom(process);
  },
};

export async function main(process: SimulatedProcess<Run>, backend = DEFAULT_BACKEND): Promise<Application> {
  const { name, observed: run } = process;
  const host = run.hosts.get(name) as Host;
  const { role, workers, version, lacks } = host;
  host.incarnation = { run, isRetired: false };
  incarnations.set(currentProcess()?.launcher as object, host.incarnation);
  const member = { name: 'shop', process: name, role, version: `${version}`, ...(!run.isPlanned && SHORT_TIMEOUTS) };
  const system = await createSystem({
    nodes: workers === 0 ? 'inline' : workers,
    ...(run.topology === 'a cluster' && { cluster: backend.cluster(member) }),
  });
  const definitions = definitionsOf(version, run.variation);
  const app = await start(system, {
    ...definitions.all,
    ...(lacks && { [lacks]: [] }),
    storage: backend.storage(process),
  });
  if (!run.isPlanned) duplicateDeliveries(system, process);
  if (role === 'host' && lacks !== 'queues')
    app.queues.consume(
      definitions.Jobs,
      async (message) => {
        compute(message.payload);
        // The request id hides a repeated delivery, but not a job that was stored twice.
        await message.entity(definitions.Book, '').ask.note(message.payload, { requestId: message.uniqueId });
      },
      { concurrency: 2 * version },
    );
  return { ...definitions, system, app, health: () => system.health() };
}
