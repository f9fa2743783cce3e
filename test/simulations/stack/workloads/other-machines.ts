/** Other versions of the replicated stores, under the same names. They ignore deletes. */
import { definePaxos } from '@troupe/paxos/service';
import { definePbft } from '@troupe/pbft/service';
import { defineRaft, keyValue } from '@troupe/raft/service';

const original = keyValue();
const machine: typeof original = {
  ...original,
  version: 'without deletes',
  apply: (state, command, at) =>
    original.apply(state, command.kind === 'delete' ? { ...command, key: 'none' } : command, at),
};

export const RaftStore = defineRaft(import.meta, 'RaftStore', machine);
export const PaxosStore = definePaxos(import.meta, 'PaxosStore', machine);
export const PbftStore = definePbft(import.meta, 'PbftStore', machine, {
  pbft: { chunkBytes: 32 * 1024 },
});
