/** The parts that the shop's services share. */
import { ticks } from 'troupe/protocol';
import { plainFromBytes, plainToBytes, type RaftSettings, type StateMachine } from 'troupe/raft';

/** The result of a command that a saga step sends. `rejected` is the reason why it changed nothing. */
export interface Verdict {
  readonly rejected?: string;
}

/** The verdict on an action that arrives after its compensation. */
export const CANCELLED: Verdict = { rejected: 'already compensated' };

/** Several groups share each thread, so a leader gets more time than usual before it is replaced. */
export const SETTINGS: Partial<RaftSettings> = {
  raft: { electionTimeoutTicks: ticks(400), heartbeatTicks: ticks(80) },
};

/** Completes a state machine whose state is plain data. */
export function plainMachine<State, Command, Query, Result, Answer>(
  parts: Pick<StateMachine<State, Command, Query, Result, Answer>, 'create' | 'apply' | 'query'>,
): StateMachine<State, Command, Query, Result, Answer> {
  return { ...parts, snapshot: (state) => plainToBytes(state), restore: (data) => plainFromBytes(data) as State };
}
