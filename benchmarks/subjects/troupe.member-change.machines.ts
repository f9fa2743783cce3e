import { definePaxos } from 'troupe/paxos';
import { definePbft, keyValue } from 'troupe/pbft';

export const PaxosValues = definePaxos(import.meta, 'PaxosValues', keyValue());
/** With an explicit interval, a large state does not skip checkpoints, so a sample need not wait long for one. */
export const PbftValues = definePbft(import.meta, 'PbftValues', keyValue(), { pbft: { checkpointInterval: 128 } });
