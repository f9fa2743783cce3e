/** One server process, with the release that its first argument names. */
import { createSystem } from 'troupe';
import { nats } from 'troupe/nats';

const [release, servers, name, directory] = process.argv.slice(2) as [string, string, string, string];
const { Bank } = await (release === '1' ? import('./release-1.ts') : import('./release-2.ts'));

const system = await createSystem({
  nodes: 'inline',
  cluster: nats({ servers, name: 'example', process: name }),
  logLevel: 'error',
});
await Bank.start(system, { processes: ['a', 'b', 'c'], storage: { directory } });

process.on('SIGTERM', () => system.drain().then(() => process.exit()));
// The server exits with the program that started it.
process.on('disconnect', () => process.exit());
process.send?.('started');
