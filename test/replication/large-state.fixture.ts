import { definePaxos } from 'troupe/paxos';
import { definePbft } from 'troupe/pbft';
import { defineRaft, keyValue } from 'troupe/raft';

const machine = keyValue({ changesMax: 1 });

export const RaftLarge = defineRaft(import.meta, 'RaftLarge', machine, {
  raft: { snapshotEntries: 16, retainedEntries: 0 },
});
export const PaxosLarge = definePaxos(import.meta, 'PaxosLarge', machine, { paxos: { snapshotSlots: 16 } });
export const PbftLarge = definePbft(import.meta, 'PbftLarge', machine, { pbft: { checkpointInterval: 32 } });
