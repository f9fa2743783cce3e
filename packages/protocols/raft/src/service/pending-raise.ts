/**
 * Raises the machine's counters in a store that `recover` or `restore` has created. They have no machine, so they
 * leave a request in the store. Before its first start, the member replays the log, raises the counters, and
 * replaces the log with a log snapshot. Members that join later receive that snapshot.
 */
import { type MemberCommand, memberMachine } from '@troupe/replication';
import { currentHost, RestoredCounters } from '@troupe/service-kit/internal';
import type { LogStore } from '@troupe/storage';
import {
  type Configuration,
  type LogIndex,
  type LogSnapshot,
  plainFromBytes,
  plainToBytes,
  type RaftDurable,
  type SessionOptions,
  type StateMachine,
} from '../index.ts';
import { raftError } from './errors.ts';

const VALUE_NAME = 'raise-counters';

export type CounterSource = RestoredCounters['source'];

export interface PendingRaise {
  readonly version: 1;
  /** The index of the store's last entry, which is a configuration. */
  readonly index: number;
  readonly time: number;
}

/** Returns the log snapshot that fulfils a store's request, if one is pending. @throws TROUPE_RAFT_APPLY_FAILED */
export type RaiseCounters = (store: LogStore, durable: RaftDurable) => LogSnapshot | undefined;

export async function pendingRaise(index: number, source: CounterSource): Promise<PendingRaise> {
  const time = await new RestoredCounters(source).chooseTime(currentHost());
  return { version: 1, index, time };
}

export function writePendingRaise(store: LogStore, raise: PendingRaise): void {
  store.write({ values: { [VALUE_NAME]: plainToBytes(raise) } });
}

export function counterRaiser<State, Command>(
  machine: StateMachine<State, Command, never, unknown, unknown>,
  sessions: Partial<SessionOptions>,
): RaiseCounters {
  return (store, { snapshot, entries }) => {
    const [bytes, last] = [store.get(VALUE_NAME), entries.at(-1)];
    if (bytes === undefined || last === undefined || machine.raiseCounters === undefined) return undefined;
    const { index, time } = plainFromBytes(bytes) as PendingRaise;
    const first = (snapshot?.lastIncludedIndex ?? 0) + 1;
    // A member that has run has later entries.
    if (first + entries.length - 1 !== index) return undefined;
    const member = memberMachine(machine, sessions);
    try {
      const state = snapshot === null ? member.create() : member.restore(snapshot.data);
      for (const [offset, entry] of entries.entries()) {
        const at = { index: (first + offset) as LogIndex, time: entry.time };
        if (entry.kind === 'command') member.apply(state, entry.data as MemberCommand<Command>, at);
      }
      const { margin, raise } = new RestoredCounters({}, time);
      machine.raiseCounters(state.inner.inner, margin, raise);
      return {
        lastIncludedIndex: index as LogIndex,
        lastIncludedTerm: last.term,
        time: last.time,
        phase: 0,
        configuration: last.data as Configuration,
        data: member.snapshot(state),
      };
    } catch (cause) {
      const message = `Cannot raise the counters of a restored or recovered store: ${String(cause)}. Nothing was changed. Fix the machine, and start again.`;
      throw raftError('TROUPE_RAFT_APPLY_FAILED', message, {}, cause);
    }
  };
}
