import type { Context } from 'moleculer';
import { serving } from '../peers/nats/processes.ts';
import { brokerOn } from './moleculer.ts';

const broker = brokerOn(process.argv[2] as string, 'server');
broker.createService({ name: 'echo', actions: { number: (ctx: Context<{ n: number }>) => ctx.params.n } });
await broker.start();
serving();
