/** The program of one party. Its working directory has the roster, its own private key and its store. */
import { createSystem } from 'troupe';
import * as pbft from 'troupe/pbft';
import { Ledger } from './ledger.ts';

const system = await createSystem({ defaults: '0.4', logLevel: 'error' });
await pbft.start(system, {
  machine: Ledger,
  roster: await pbft.readRoster('roster.json'),
  key: await pbft.readKey(`${process.argv[2]}.private.json`),
  storage: { directory: 'data', create: true },
});

process.once('disconnect', () => process.exit());
process.send?.('started');
