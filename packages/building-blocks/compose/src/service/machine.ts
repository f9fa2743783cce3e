/** A `replicated` table as the state machine of Raft, Paxos or PBFT. */
import { copyValue } from '@troupe/protocol/internal';
import { type Applying, plainFromBytes, plainToBytes, type StateMachine } from '@troupe/state-machine';
import { HOOKS, type MachineHooks, snapshotsBy } from '@troupe/state-machine/internal';
import { FORMAT, guarded } from '../core/handlers.ts';
import { read, type Table, type TableCall, type TableReply, write } from '../core/table/calls.ts';
import { type TableContext, tableContext } from '../core/table/table-context.ts';
import {
  CODEC_FORMAT,
  finishScans,
  restoredTable,
  type StoredTable,
  scan,
  storedForm,
  type TableState,
  writesOf,
} from '../core/table/table-state.ts';
import { digestOf } from './table-digest.ts';

type TableMachine = StateMachine<TableState, TableCall, TableCall, TableReply, TableReply>;

export function machineOf(table: Table, version: string): TableMachine {
  const machine: TableMachine = {
    version: `table ${FORMAT}, version ${version}`,
    create: () => ({ format: FORMAT, ...guarded(table.init()) }),
    apply: (state, call, at) => write(table, state, call, contextOf(state, call, at), call.format === CODEC_FORMAT),
    query: (state, call) => read(table, state, call, contextOf(state, call), call.format === CODEC_FORMAT),
    ...snapshotsBy(snapshot, restore),
  };
  const hooks: MachineHooks<TableState> = {
    handlers: Object.keys(table.on),
    code: `${table.code}`,
    userState: ({ data }) => data,
    finishScans,
    digest: (state) => scan(state, digestOf(state.data)),
    isUpgraded: ({ format }) => format === CODEC_FORMAT,
    // A state may hold a constant of the user's module, where a restored state has a copy.
    *afterCheckpoint(state, checkpoint) {
      if (state.format === FORMAT) state.data = copyValue(state.data);
      else state.data = (yield* restore(checkpoint)).data;
    },
  };
  return Object.assign(machine, { [HOOKS]: hooks });
}

/** A call may lack its stamp, and a faulty client of PBFT may send any value in it. */
function contextOf(state: TableState, { handler, time, seed }: TableCall, at?: Applying): TableContext {
  const own = typeof seed === 'string' ? seed : `${handler} ${state.runs.get(handler)}`;
  const context = tableContext(Number.isFinite(time) ? (time as number) : (at?.time ?? 0), `${at?.index} ${own}`);
  if (at?.sender === undefined) return context;
  // `uuid` keeps the client's seed, because another group can reach the same position at the same log time.
  const { random } = tableContext(at.time, `${at.index} ${writesOf(state)}`);
  return { ...context, random, sender: at.sender, agreedTime: at.time };
}

function* snapshot(state: TableState): Generator<void, Uint8Array[], void> {
  return [plainToBytes(yield* scan(state, storedForm(state)))];
}

function restore(bytes: Uint8Array): Generator<void, TableState, void> {
  return restoredTable(plainFromBytes(bytes) as StoredTable);
}
