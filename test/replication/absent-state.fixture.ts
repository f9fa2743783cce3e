/** A counter whose members always check in place, and whose `restore` takes long enough for another event to arrive. */
import { pickThresholds } from '@troupe/protocol/internal';
import { definePaxos } from 'troupe/paxos';
import { definePbft } from 'troupe/pbft';
import { defineRaft } from 'troupe/raft';

pickThresholds((name) => (name.endsWith('.checkBytesMax') ? 0 : undefined));

/** Receives a message when a restore begins. */
export const CHANNEL = 'absent-state';
export const INTERVAL = 8;
const RESTORE_MILLISECONDS = 200;

const restore = (data: Uint8Array): { count: number } => ({ count: Number(Buffer.from(data).toString()) });
const machine = {
  create: () => ({ count: 0 }),
  apply: (state: { count: number }) => ++state.count,
  query: ({ count }: { count: number }) => count,
  snapshot: ({ count }: { count: number }) => Buffer.from(`${count}`),
  restore,
  *restoreInTurns(data: Uint8Array) {
    const channel = new BroadcastChannel(CHANNEL);
    channel.postMessage(null);
    channel.close();
    for (const end = performance.now() + RESTORE_MILLISECONDS; performance.now() < end;) yield;
    return restore(data);
  },
};

export const OnRaft = defineRaft(import.meta, 'OnRaft', machine, { raft: { snapshotEntries: INTERVAL } });
export const OnPaxos = definePaxos(import.meta, 'OnPaxos', machine, { paxos: { snapshotSlots: INTERVAL } });
export const OnPbft = definePbft(import.meta, 'OnPbft', machine, { pbft: { checkpointInterval: INTERVAL } });
