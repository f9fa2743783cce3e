/** Runs a user's state machine for a member: what the core's `apply` effect is executed by, on every host. */
import { assertDefined, unreachable } from '@troupe/protocol';
import type { StateMachine } from '@troupe/state-machine';
import { answerCopy, atOnce, join, restoreInTurns, snapshotInTurns } from '@troupe/state-machine';
import type { RaftCommand, RaftResult } from './machine.ts';

export interface RunningMachine {
  (command: RaftCommand): RaftResult;
  /** Executes a `restore` for a host that lets others go on where it yields. No other command may come before its end. */
  restore(data: Uint8Array): Generator<void, RaftResult, void>;
  /** All that it is, from which `machineOf` makes another. */
  copy(): MachineCopy;
}

export interface MachineCopy {
  readonly state: Uint8Array;
  /** The log snapshot that the core has yet to be given; null where none is being taken. */
  readonly taking: Uint8Array | null;
}

const NOTHING = new Uint8Array();

/**
 * One machine, in the state of `create`, or where another was. Commands are the log's own objects, which may yet be sent to others:
 * what it keeps of one, and changes later, it must copy. `defineRaft` gives each member commands of its own.
 *
 * Answers are copied. Results are not, but by `withSessions`: without that, they must hold nothing that a later command changes.
 */
export function machineOf<State, Command, Query, Result, Answer>(
  machine: StateMachine<State, Command, Query, Result, Answer>,
  from?: MachineCopy,
): RunningMachine {
  let state = from === undefined ? machine.create() : atOnce(restoreInTurns(machine, from.state));
  let taking = from?.taking == null ? undefined : taken(from.taking);

  function* take(): Generator<void, Uint8Array, void> {
    return yield* join(yield* snapshotInTurns(machine, state));
  }

  function* restore(data: Uint8Array): Generator<void, RaftResult, void> {
    // Nobody asks for it any more.
    taking = undefined;
    state = yield* restoreInTurns(machine, data);
    return { kind: 'restored' };
  }

  const run = (command: RaftCommand): RaftResult => {
    switch (command.kind) {
      case 'apply': {
        const results = command.commands.map(({ index, time, data }) =>
          machine.apply(state, data as Command, { index, time }),
        );
        return { kind: 'applied', results };
      }
      case 'query': {
        const answers = command.queries.map((query) => answerCopy(machine.query(state, query as Query)));
        return { kind: 'answered', answers };
      }
      case 'snapshot': {
        if (!command.goesOn) {
          taking?.return(NOTHING);
          taking = take();
        }
        const step = assertDefined(taking, 'a log snapshot that was begun').next();
        if (step.done !== true) return { kind: 'snapshot', data: null };
        taking = undefined;
        return { kind: 'snapshot', data: step.value };
      }
      case 'restore':
        return atOnce(restore(command.data));
      default:
        return unreachable(command);
    }
  };
  const copy = (): MachineCopy => {
    const data = taking === undefined ? null : atOnce(taking);
    if (data !== null) taking = taken(data);
    return { state: atOnce(take()), taking: data };
  };
  return Object.assign(run, { restore, copy });
}

/** It is ready. */
function* taken(data: Uint8Array): Generator<void, Uint8Array, void> {
  return data;
}
