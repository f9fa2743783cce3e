/** One process of the register in a cluster: `node server.ts NATS_URL NAME DIRECTORY`, where NAME is a, b or c. */
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';
import { Register } from './register.ts';

const [servers, name, directory] = process.argv.slice(2) as [string, string, string];

// A server that another program has forked exits with that program.
process.on('disconnect', () => process.exit());

const system = await createSystem({
  cluster: nats({ servers, name: 'register', process: name }),
  logLevel: 'error',
});
await Register.start(system, { processes: ['a', 'b', 'c'], storage: { directory } });
process.send?.('started');
