/** A `replicated` table as the state machine of Raft, Paxos or PBFT. */
import { copyValue } from '@troupe/protocol/internal';
import { plainFromBytes, plainToBytes, type StateMachine } from '@troupe/state-machine';
import { AFTER_CHECKPOINT, HANDLER_NAMES } from '@troupe/state-machine/internal';
import { FORMAT, type Guarded, guarded, type HandlerRequest, mustHaveFormat, run, runWrite } from './handlers.ts';
import type { HandlerReply } from './outcome.ts';
import { type PackedState, packState, unpackState } from './packed-state.ts';
import type { Table } from './replicated.ts';

export type TableMachine = StateMachine<Guarded, HandlerRequest, HandlerRequest, HandlerReply, HandlerReply>;

export function machineOf({ init, on, reads }: Table, version: string): TableMachine {
  const machine: TableMachine = {
    version: `table ${FORMAT}, version ${version}`,
    create: () => guarded(init()),
    apply: (state, call) => runWrite(on, state, call),
    query: (state, call) => run(reads, state, call),
    snapshot: ({ data, runs }) => plainToBytes({ format: FORMAT, data: packState(data), runs }),
    restore(bytes) {
      const stored = plainFromBytes(bytes) as Guarded<PackedState> & { readonly format: number };
      mustHaveFormat(stored);
      return { data: unpackState(stored.data), runs: stored.runs };
    },
    digestItems: ({ data }) => [data],
  };
  // A state may hold a constant of the user's module, where a restored state has a copy. Their snapshots then list
  // different repeats. `digestItems` ignores repeats, but PBFT compares the bytes.
  const detach = (state: Guarded) => Object.assign(state, { data: copyValue(state.data) });
  return Object.assign(machine, { [AFTER_CHECKPOINT]: detach, [HANDLER_NAMES]: Object.keys(on) });
}
