/** A script that prints the statistics of the queue. With DATABASE_URL, it can run beside the service. */
import { pino } from 'pino';
import { Deliveries } from './deliveries.ts';
import { openStore } from './store.ts';

const { system, queues } = await openStore('client', pino({ level: 'warn' }, process.stderr));
await using _system = system;
console.log(JSON.stringify(await queues.stats(Deliveries)));
