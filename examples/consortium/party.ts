/** The program of one party. Its working directory has the roster, its own private key and its store. */
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import { Ledger } from './ledger.ts';

const [name, backup] = process.argv.slice(2);
const system = await createSystem({ logLevel: 'error' });
await pbft.start(system, {
  machine: Ledger,
  roster: await pbft.readRoster('roster.json'),
  key: await pbft.readKey(`${name}.private.json`),
  // Without `create: true`, an emptied or unmounted disk is an error.
  storage: backup === undefined ? { directory: 'data' } : { directory: 'new-data', restore: backup },
});

process.once('disconnect', () => process.exit());
process.send?.('started');
