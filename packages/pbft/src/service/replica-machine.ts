/** Runs a user's state machine on the operations that the core has ordered. */
import type { Machine } from '@troupe/actors';
import type { Ticks } from '@troupe/protocol';
import { type CopyQuery, StateCopies } from '@troupe/replication';
import type { LogIndex, StateMachine } from '@troupe/state-machine';
import type { PbftCommand, PbftOperation, PbftResult } from '../index.ts';
import { decodeOperation, encodeResults } from './operations.ts';
import type { Replica } from './replica.ts';

interface Running<State> {
  state: State;
  /** The backups that this replica is serving. They are not replicated. */
  copies?: StateCopies;
}

/** The only key of a query that belongs to a backup. */
export const COPY = 'troupe/copy';

type Position = { readonly index: number; readonly time: Ticks };

/** A faulty client can send any command, so an exception in `apply` or `query` fails that call and not the replica. */
export function replicaMachine<State, Command, Query>(
  machine: StateMachine<State, Command, Query, unknown, unknown>,
): Machine<Replica> {
  /** Correct replicas give equal answers, because they run these queries at the same position. */
  const copy = (running: Running<State>, request: CopyQuery, at: Position | undefined): unknown => {
    if (at === undefined) return { kind: 'copy-lost' };
    return (running.copies ??= new StateCopies()).answer({ ...request, hasTail: false } as CopyQuery, at, function* () {
      return [new Uint8Array(machine.snapshot(running.state))];
    });
  };

  const query = (running: Running<State>, data: Uint8Array, at?: Position): Uint8Array =>
    encodeResults(decodeOperation(data), (each) => {
      const request = (each as { readonly [COPY]?: CopyQuery } | null | undefined)?.[COPY];
      return request === undefined ? machine.query(running.state, each as Query) : copy(running, request, at);
    });

  const execute = (running: Running<State>, { index, time, isQuery, data }: PbftOperation): Uint8Array => {
    if (isQuery) return query(running, data, { index, time });
    const at = { index: index as LogIndex, time };
    running.copies?.record(undefined, at);
    return encodeResults(decodeOperation(data), (each) => machine.apply(running.state, each as Command, at));
  };

  return {
    create: (): Running<State> => ({ state: machine.create() }),
    snapshot: ({ state }: Running<State>): Uint8Array => machine.snapshot(state),
    restore: (data: Uint8Array): Running<State> => ({ state: machine.restore(data) }),
    apply(running: Running<State>, command: PbftCommand): PbftResult {
      switch (command.kind) {
        case 'execute':
          return { kind: 'results', results: command.operations.map((operation) => execute(running, operation)) };
        case 'query':
          return { kind: 'results', results: command.queries.map((data) => query(running, data, command.at)) };
        case 'snapshot':
          return { kind: 'snapshot', data: machine.snapshot(running.state) };
        case 'restore':
          // Copied, because a machine may view the whole underlying buffer or keep and mutate it.
          running.state = machine.restore(new Uint8Array(command.data));
          return { kind: 'restored' };
      }
    },
  };
}
