/** A Raft key-value store, with frequent log snapshots and leadership transfers. */
import * as raft from '@troupe/raft/service';
import { changeMembers } from '../administration.ts';
import { type Caller, defineWorkload, THREE } from '../workload.ts';
import * as other from './other-machines.ts';
import { finishStore, operateStore, storeWorkload } from './replicated-store.ts';

/** Keeps so little of its log that a member that was down needs a snapshot, in several chunks. */
export const RaftStore = raft.defineRaft(import.meta, 'RaftStore', raft.keyValue(), {
  raft: { snapshotEntries: 40, retainedEntries: 8, snapshotChunkBytes: 32 * 1024 },
});

const open = (group: raft.KeyValueHandle) => ({ group, store: new raft.KeyValueStore(group) });
type RaftCaller = Caller<ReturnType<typeof open>>;

export const raftWorkload = defineWorkload({
  ...storeWorkload,
  name: 'raft',
  processes: THREE,
  hasAnySize: true,
  canJoin: true,
  // The call names one member, which may be the one that restarts.
  plannedErrors: ['snapshot TROUPE_NODE_DOWN'],
  start: async (system, placement) => open(await raft.start(system, { machine: RaftStore, ...placement })),
  startOtherMachine: async (system, placement) =>
    open(await raft.start(system, { machine: other.RaftStore, ...placement })),
  attach: async (ctx) => open(await raft.attach(ctx, { machine: RaftStore })),
  operations: {
    ...storeWorkload.operations,
    changeMembers: (caller: RaftCaller, _: null) => changeMembers({ ...caller, handle: caller.handle.group }, null),
    transfer: async ({ handle, options }: RaftCaller, to: string) =>
      void (await handle.group.transferLeadership(to, options)),
    snapshot: async ({ handle, options }: RaftCaller, member: string) =>
      void (await handle.group.takeSnapshot(member, options)),
    /** Returns whether a member has applied a revision. */
    hasApplied: async ({ handle, options }: RaftCaller, [node, revision]: [string, number]) =>
      (await handle.store.range({ prefix: 'last' }, { ...options, consistency: 'stale', node })).revision >= revision,
  },
  async operate(client, history) {
    const choice = client.choose('administration', 50);
    if (choice < 48) return await operateStore(client, history);
    const members = client.processes.filter((member) => member !== client.replaced);
    const result = await client.call(choice === 48 ? 'transfer' : 'snapshot', client.pick('member', members));
    return result.type === 'ok' && choice === 48 && client.reach('leadership is transferred');
  },
  async finish(client, history) {
    await finishStore(client, history);
    for (const member of client.processes) await client.until('hasApplied', [member, history.revision], (has) => has);
  },
  sometimes: [...storeWorkload.sometimes, 'a watch reports changes', 'leadership is transferred'],
});
