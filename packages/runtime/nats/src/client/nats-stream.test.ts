import { connect } from '@nats-io/transport-node';
import { expect, it, onTestFinished } from 'vitest';
import { hasNatsServer, startNats } from '../testing/index.ts';
import { NatsStream } from './nats-stream.ts';

it.skipIf(!hasNatsServer())('takes the codes 10071 and 10164 for write conflicts (needs nats-server)', async () => {
  await using broker = await startNats({ jetStream: false });
  const connection = await connect({ servers: [...broker.urls] });
  onTestFinished(() => connection.close());
  // Stands in for JetStream, and rejects each entry with the code that the entry contains.
  connection.subscribe('log', {
    callback: (_, entry) =>
      void entry.respond(JSON.stringify({ error: { code: 400, err_code: entry.json(), description: 'rejected' } })),
  });
  const stream = new NatsStream(
    connection,
    { name: 'log', subject: 'log', entriesMax: 1, replicas: 1, timeout: 60_000 },
    false,
  );
  for (const code of ['10071', '10164']) expect(await stream.append(1, Buffer.from(code))).toBeUndefined();
  await expect(stream.append(1, Buffer.from('10077'))).rejects.toMatchObject({ code: 10_077 });
});
