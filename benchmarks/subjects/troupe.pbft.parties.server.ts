/** One of the other replicas of the workloads `parties-*`. */
import { serving } from '../peers/nats/processes.ts';
import { startParty } from './troupe.pbft.parties.ts';

await startParty(JSON.parse(process.argv[2] as string));
serving();
