/** Moleculer, the most used Node.js framework for services on NATS. */
import { ServiceBroker } from 'moleculer';
import type { Bench } from '../harness/outcome.ts';
import { startServers, withoutNats } from '../peers/nats/processes.ts';
import { askBench } from '../workloads/round-trips.ts';
import type { Subject } from './subject.ts';

export const subjects: readonly Subject[] = [
  {
    name: 'moleculer',
    kind: 'peer',
    note: 'Moleculer with its NATS transporter and default options; `broker.call` to an action in another process',
    unavailable: withoutNats,
    suites: { cluster: { 'ask-1': () => asks(1), 'ask-256': () => asks(256) } },
  },
];

export const brokerOn = (url: string, nodeID: string): ServiceBroker =>
  new ServiceBroker({ nodeID, transporter: { type: 'NATS', options: { url: `nats://${url}` } }, logger: false });

async function asks(inFlight: number): Promise<Bench> {
  const servers = await startServers(new URL('./moleculer.server.ts', import.meta.url));
  const broker = brokerOn(servers.url, 'client');
  await broker.start();
  await broker.waitForServices('echo', 30_000, 20);
  return askBench(
    {
      ask: (n) => broker.call('echo.number', { n }),
      async close() {
        await broker.stop();
        await servers.close();
      },
    },
    inFlight,
  );
}
