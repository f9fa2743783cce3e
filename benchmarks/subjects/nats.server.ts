import { connect } from '@nats-io/transport-node';
import { serving } from '../peers/nats/processes.ts';

const connection = await connect({ servers: process.argv[2] as string });
connection.subscribe('echo', { callback: (_error, message) => void message.respond(message.data) });
await connection.flush();
serving();
