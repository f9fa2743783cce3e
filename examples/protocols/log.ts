/** Kafka-style logs, one for each key, with the offset that their consumer has committed. */
import { Refusal } from 'troupe';
import { defineReplicated, replicated } from 'troupe/compose';

type Position = { key: string; offset: number };

export const log = replicated({
  name: 'log',
  init: () => ({ logs: new Map<string, unknown[]>(), offsets: new Map<string, number>() }),
  on: {
    append({ logs }, { key, value }: { key: string; value: unknown }) {
      const values = logs.get(key) ?? [];
      logs.set(key, values);
      return values.push(value) - 1;
    },
    commit({ logs, offsets }, { key, offset }: Position) {
      if (offset > (logs.get(key)?.length ?? 0)) throw new Refusal(`The log '${key}' has no offset ${offset}.`);
      offsets.set(key, Math.max(offset, offsets.get(key) ?? 0));
    },
  },
  reads: {
    poll: ({ logs }, { key, offset }: Position) => logs.get(key)?.slice(offset, offset + 1_000) ?? [],
    committed: ({ offsets }, key: string) => offsets.get(key) ?? 0,
  },
});

export const RaftLog = defineReplicated(import.meta, 'RaftLog', log, 'raft');
export const PaxosLog = defineReplicated(import.meta, 'PaxosLog', log, 'paxos');
export const PbftLog = defineReplicated(import.meta, 'PbftLog', log, 'pbft');
export const BroadcastLog = defineReplicated(import.meta, 'BroadcastLog', log, 'broadcast');
