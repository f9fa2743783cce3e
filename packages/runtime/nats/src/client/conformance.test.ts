import { setTimeout as sleep } from 'node:timers/promises';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { BROKER_CASES } from '@troupe/test/broker-cases';
import { describe, it } from 'vitest';
import { settingsOf } from '../options.ts';
import { hasNatsServer, type NatsServer, startNats, startProxy } from '../testing/index.ts';
import { natsBroker } from './nats-broker.ts';

describe.skipIf(!hasNatsServer())('the NATS client (needs nats-server)', { timeout: 60_000 }, () => {
  for (const { name, server: limits = {}, run } of BROKER_CASES)
    it(name, async () => {
      const { maxPayload = 1024 * 1024, maxConnections = 100, jetStream = true } = limits;
      const config = `max_payload: ${maxPayload}\nmax_connections: ${maxConnections}`;
      await using running = await startNats({ jetStream, config });
      const server = running.servers[0] as NatsServer;
      await using proxy = await startProxy(server.url);
      await using connections = new AsyncDisposableStack();
      await run({
        client(process) {
          const servers = process === 'remote' ? proxy.url : server.url;
          const broker = natsBroker(settingsOf({ servers, name: 'shop', process }));
          return {
            ...broker,
            connect: async (options) => connections.adopt(await broker.connect(options), (open) => open.close()),
          };
        },
        sleep: (milliseconds) => sleep(milliseconds),
        stop: () => server.kill(),
        start: () => server.restart(),
        async wipe(stream) {
          const admin = connections.adopt(await connect({ servers: server.url }), (open) => open.close());
          await (await jetstreamManager(admin as never)).streams.delete(stream);
        },
        setCut: (isCut) => (isCut ? proxy.cut() : proxy.heal()),
      });
    });
});
