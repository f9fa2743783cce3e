/** A server process of the suite `cluster`: a Raft member if it is given a directory, and otherwise an echo actor. */
import { start } from 'troupe/raft';
import { serving } from '../peers/nats/processes.ts';
import { Echo } from './troupe.actors.ts';
import { ClusterStore, joinCluster, MEMBERS } from './troupe.cluster.ts';

const [url, name, directory] = process.argv.slice(2) as [string, string, string?];
const system = await joinCluster(url, name);
if (directory === undefined) await system.spawn(Echo, undefined, { offer: true });
else await start(system, { machine: ClusterStore, processes: MEMBERS, storage: { directory, create: true } });
serving();
