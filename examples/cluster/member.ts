/** One server process. Every server runs this same program, and differs only in its name and its directory. */

import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { start } from 'troupe/raft';
import { Store } from '../replicated-store/store.ts';

const [servers, name, directory] = process.argv.slice(2) as [string, string, string];

// The server exits with the program that started it.
process.on('disconnect', () => process.exit());

const system = await createSystem({
  cluster: nats({ servers, name: 'example', process: name }),
  logLevel: 'error',
});
await start(system, { machine: Store, processes: ['a', 'b', 'c'], storage: { directory, create: true } });
process.send?.('started');
