/** A process with one member of the lock group. It takes each lock that its parent names, and sends the token. */
import { join } from 'node:path';
import { createSystem } from 'troupe';
import * as lock from 'troupe/lock';
import { nats } from 'troupe/nats';

const { name, servers, processes, directory } = JSON.parse(process.argv[2] as string);
process.on('disconnect', () => process.exit());
const system = await createSystem({
  cluster: nats({ servers, name: 'locks', process: name }),
  logLevel: 'fatal',
});
const storage = { directory: join(directory, name) };
const locks = await lock.start(system, { processes, storage, requestTimeout: 60_000 });
process.on('message', async ({ key, ttl }: { key: string; ttl: number }) => {
  process.send?.((await locks.lock(key, { ttl })).token);
});
process.send?.('started');
