/** A simulated node: a member of the embedded Raft group, or an independent server that syncs every command. */

import type { LockCommand, LockResult, LockTable, lockTable } from '@troupe/lock';
import type { AnyShape, Core, RequestId, Shape, Ticks } from '@troupe/protocol';
import { type LogIndex, type RaftOptions, raft } from '@troupe/raft';

/** The lock table, which an injected bug may replace. */
export type Table = typeof lockTable;

interface ServerRecord {
  readonly command: LockCommand;
  readonly time: Ticks;
}

type Server = Shape<{
  State: {
    table: LockTable;
    written: number;
    /** The results that wait for a sync. The first `syncing` belong to the write in flight, and the rest to `batch`. */
    unsynced: [RequestId | null, LockResult][];
    syncing: number;
    batch: ServerRecord[];
  };
  Request: LockCommand;
  Reply: LockResult;
  Record: readonly ServerRecord[];
  Durable: LockTable;
  Token: number;
}>;

/** Models Redis with `appendfsync always`: commands that arrive during a sync share the next one. */
export function server(table: Table): Core<Server> {
  const apply = (state: LockTable, { command, time }: ServerRecord): LockResult =>
    table.apply(state, command, { index: 1 as LogIndex, time });
  return {
    name: 'lock-server',
    init: (_, durable) => ({
      table: table.restore(table.snapshot(durable ?? table.create())),
      written: 0,
      unsynced: [],
      syncing: 0,
      batch: [],
    }),
    step(state, event, out) {
      if (event.kind === 'request') {
        const record = { command: event.request, time: event.now };
        state.unsynced.push([event.id, apply(state.table, record)]);
        state.batch.push(record);
      } else if (event.kind === 'persisted') {
        for (const [id, result] of state.unsynced.splice(0, state.syncing)) out.reply(id, result);
        state.syncing = 0;
      }
      if (state.syncing > 0 || state.batch.length === 0) return;
      state.syncing = state.batch.length;
      out.persist(++state.written, state.batch.splice(0));
    },
    fold(durable = table.create(), batch) {
      for (const record of batch) apply(durable, record);
      return durable;
    },
  };
}

/** Runs Raft if the options are Raft's, and otherwise the server. */
export function raftOrServer(serverCore: Core<Server>): Core<AnyShape> {
  const [member, alone] = [raft, serverCore] as unknown as [Core<AnyShape>, Core<AnyShape>];
  return {
    name: 'lock',
    init: (options: RaftOptions | null, durable) => (options === null ? alone : member).init(options, durable),
    step: (state, event, out) => ('table' in state ? alone : member).step(state, event, out),
    fold: (durable, record) => ('kind' in record ? member : alone).fold?.(durable, record),
  };
}
