/** Runs a user's state machine on the operations that the core has ordered. */
import type { Machine } from '@troupe/actors';
import type { Ticks } from '@troupe/protocol';
import { type CopyQuery, StateCopies } from '@troupe/replication';
import { atOnce, type LogIndex, restoreInTurns, type StateMachine } from '@troupe/state-machine';
import {
  AFTER_CHECKPOINT,
  asCoreData,
  ownSnapshots,
  PAGED_BYTES_MIN,
  pagedBytes,
  pagesIn,
  type Snapshots,
  sharedForm,
  snapshotBytes,
  snapshotPages,
} from '@troupe/state-machine/internal';
import type { PbftCommand, PbftOperation, PbftResult } from '../index.ts';
import { decodeOperation, encodeResults } from './operations.ts';
import type { Replica } from './replica.ts';

interface Running<State> {
  state: State;
  /** The backups that this replica is serving. They are not replicated. */
  copies?: StateCopies;
  /** The position of the last ordered query about a copy. */
  copiedAt?: Position;
  /** If so, checkpoints copy their values. Sharing would keep replaced values on the heap. */
  isHeapShort?: () => boolean;
}

/** The only key of a query that belongs to a backup. */
export const COPY = 'troupe/copy';

type Position = { readonly index: number; readonly time: Ticks };

type Work = Generator<void, PbftResult, void>;

/** Serializes a state. A large one is returned as pages, which the core hashes incrementally. */
export function* checkpointOf<State>(
  machine: Snapshots<State>,
  state: State,
  mayShare = true,
): Generator<void, Uint8Array, void> {
  const data = yield* snapshotBytes(machine, state, mayShare);
  return asCoreData(data.length < PAGED_BYTES_MIN ? data : pagedBytes(pagesIn(data)));
}

/** A faulty client can send any command, so an exception in `apply` or `query` fails that call and not the replica. */
export function replicaMachine<State, Command, Query>(
  machine: StateMachine<State, Command, Query, unknown, unknown>,
): Machine<Replica> {
  const snapshots = ownSnapshots(machine);

  /** Correct replicas give equal answers, because they run these queries at the same position. */
  const copy = (running: Running<State>, request: CopyQuery, ordered: Position | undefined): unknown => {
    // A query that is retransmitted while it runs is repeated without a position. A page is the same at any position.
    const at = ordered ?? (request.kind === 'copy-page' ? running.copiedAt : undefined);
    if (at === undefined) return { kind: 'copy-lost' };
    running.copiedAt = at;
    const copies = (running.copies ??= new StateCopies());
    // An answer must not depend on how far this replica has come. `applyInTurns` has usually done this work.
    if (request.kind === 'copy-page') atOnce(copies.complete());
    return copies.answer({ ...request, hasTail: false } as CopyQuery, at, () =>
      snapshotPages(snapshots, running.state),
    );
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

  const executeAll = (running: Running<State>, operations: readonly PbftOperation[]): PbftResult => ({
    kind: 'results',
    results: operations.map((operation) => execute(running, operation)),
  });

  function* executeAfterCopies(running: Running<State>, operations: readonly PbftOperation[]): Work {
    yield* running.copies?.complete() ?? [];
    return executeAll(running, operations);
  }

  function* checkpoint({ state, isHeapShort }: Running<State>): Work {
    return { kind: 'snapshot', data: yield* checkpointOf(snapshots, state, !isHeapShort?.()) };
  }

  function* restore(running: Running<State>, data: Uint8Array): Work {
    running.state = yield* restoreInTurns(snapshots, data);
    const shared = running.isHeapShort?.() ? undefined : yield* sharedForm(snapshots, running.state, data);
    return shared === undefined ? { kind: 'restored' } : { kind: 'restored', data: asCoreData(shared) };
  }

  return {
    applyInTurns(running: Running<State>, command: PbftCommand): Work | undefined {
      if (command.kind === 'snapshot' && snapshots.snapshotInTurns !== undefined) return checkpoint(running);
      if (command.kind === 'restore' && snapshots.restoreInTurns !== undefined) return restore(running, command.data);
      const waits = command.kind === 'execute' && running.copies?.isComplete === false;
      return waits ? executeAfterCopies(running, command.operations) : undefined;
    },
    create: (): Running<State> => ({ state: machine.create() }),
    snapshot: ({ state }: Running<State>): Uint8Array => machine.snapshot(state),
    restore: (data: Uint8Array): Running<State> => ({ state: machine.restore(data) }),
    apply(running: Running<State>, command: PbftCommand): PbftResult {
      switch (command.kind) {
        case 'execute':
          return executeAll(running, command.operations);
        case 'query':
          return { kind: 'results', results: command.queries.map((data) => query(running, data, command.at)) };
        case 'snapshot': {
          const data = machine.snapshot(running.state);
          Reflect.get(machine, AFTER_CHECKPOINT)?.(running.state);
          return { kind: 'snapshot', data };
        }
        case 'restore':
          // Copied, because a machine may view the whole underlying buffer or keep and mutate it.
          running.state = machine.restore(new Uint8Array(command.data));
          return { kind: 'restored' };
      }
    },
  };
}
