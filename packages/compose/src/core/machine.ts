/** A `replicated` table as the state machine of Raft, Paxos or PBFT. */
import { plainFromBytes, plainToBytes, type StateMachine } from '@troupe/state-machine';
import { FORMAT, type Guarded, guarded, type HandlerRequest, mustHaveFormat, run, runWrite } from './handlers.ts';
import type { HandlerReply } from './outcome.ts';
import type { Table } from './replicated.ts';

export type TableMachine = StateMachine<Guarded, HandlerRequest, HandlerRequest, HandlerReply, HandlerReply>;

export function machineOf({ init, on, reads }: Table, version: string): TableMachine {
  return {
    version: `table ${FORMAT}, version ${version}`,
    create: () => guarded(init()),
    apply: (state, call) => runWrite(on, state, call),
    query: (state, call) => run(reads, state, call),
    snapshot: ({ data, runs }) => plainToBytes({ format: FORMAT, data, runs }),
    restore(bytes) {
      const stored = plainFromBytes(bytes) as Guarded & { readonly format: number };
      mustHaveFormat(stored);
      return { data: stored.data, runs: stored.runs };
    },
  };
}
