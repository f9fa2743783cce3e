import { connect } from '@nats-io/transport-node';
import { describe, expect, it } from 'vitest';
import { hasNatsServer, startNats, startProxy } from './index.ts';

describe.skipIf(!hasNatsServer())('the test broker (needs nats-server)', () => {
  it('restarts a server on the same port', async () => {
    await using broker = await startNats({ jetStream: false });
    const options = { servers: [...broker.urls], reconnect: false };
    await broker.servers[0]?.kill();
    await expect(connect(options)).rejects.toThrow('connection refused');
    await broker.servers[0]?.restart();
    await (await connect(options)).close();
  });

  it('forwards nothing through a proxy that is cut', async () => {
    await using broker = await startNats({ jetStream: false });
    await using proxy = await startProxy(broker.urls[0] as string);
    proxy.cut();
    await expect(connect({ servers: proxy.url, timeout: 100 })).rejects.toThrow('timeout');
    proxy.heal();
    await (await connect({ servers: proxy.url })).close();
  });

  it('reports an invalid configuration with the log of the server', async () => {
    await expect(startNats({ config: 'nonsense: 1' })).rejects.toMatchObject({
      code: 'TROUPE_NATS_SERVER',
      message: expect.stringContaining('nonsense'),
    });
  });
});
