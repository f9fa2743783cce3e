/** The NATS client's own request-reply, with no framework above it. */
import { connect } from '@nats-io/transport-node';
import type { Bench } from '../harness/outcome.ts';
import { startServers, withoutNats } from '../peers/nats/processes.ts';
import { askBench } from '../workloads/round-trips.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'nats',
    kind: 'peer',
    note: '`request` of the official NATS client, answered by a subscription callback in another process; the payload is a number as text',
    unavailable: withoutNats,
    suites: { cluster: { 'ask-1': () => asks(1), 'ask-256': () => asks(256) } },
  },
];

/** The default of one second is too short for a busy machine. */
const OPTIONS = { timeout: 10_000 };

async function asks(inFlight: number): Promise<Bench> {
  const servers = await startServers(new URL('./nats.server.ts', import.meta.url));
  const connection = await connect({ servers: servers.url });
  return askBench(
    {
      ask: async (n) => Number((await connection.request('echo', String(n), OPTIONS)).string()),
      async close() {
        await connection.close();
        await servers.close();
      },
    },
    inFlight,
  );
}
