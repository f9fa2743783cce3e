/** Atomic commit with a participant in each process. Their resource is a Raft machine that records what each hook did. */
import * as commit from '@troupe/commit/service';
import { isTroupeError } from '@troupe/protocol';
import * as raft from '@troupe/raft/service';
import { backup, changeMembers } from '../administration.ts';
import { valueFor } from '../values.ts';
import { type Caller, defineWorkload, type Result, THREE } from '../workload.ts';

type Hook = 'prepare' | 'commit' | 'abort';

/** One participant's part in a transaction. */
interface Part {
  /** The client's number for the transaction. */
  readonly order: number;
  /** `down` votes no, and fails its first aborts. `hangs` never returns from its first commit. */
  readonly behaviour: 'yes' | 'no' | 'down' | 'hangs';
  readonly note: string;
}

interface Call {
  readonly order: number;
  readonly globalId: string;
  readonly participant: string;
  readonly hook: Hook;
}

/** The hooks of each order, in the order of their arrival. */
type Calls = Record<string, Call[]>;

const journal: raft.StateMachine<Calls, Call, null, number, Calls> = {
  version: '1',
  create: () => ({}),
  /** Returns how many times this participant has now called this hook. */
  apply(orders, call) {
    const calls = [...(orders[call.order] ?? []), call];
    orders[call.order] = calls;
    return calls.filter(({ participant, hook }) => participant === call.participant && hook === call.hook).length;
  },
  query: (orders) => orders,
  snapshot: (orders) => raft.plainToBytes(orders),
  restore: (bytes) => raft.plainFromBytes(bytes) as Calls,
};

export const Journal = raft.defineRaft(import.meta, 'Journal', journal);

function hookOf(hook: Hook) {
  return async ({ order, behaviour }: Part, { ctx, globalId, participant, signal }: commit.TransactionContext) => {
    const resource = await raft.attach(ctx, { machine: Journal });
    const count = await resource.propose({ order, globalId, participant, hook }, { signal });
    if (behaviour === 'down' && hook === 'abort' && count < 4) throw new Error('the resource is down');
    if (behaviour === 'hangs' && hook === 'commit' && count === 1) await new Promise(() => {});
    return behaviour === 'yes' || behaviour === 'hangs';
  };
}

export const Resource = commit.defineParticipant(
  import.meta,
  'Resource',
  { prepare: hookOf('prepare'), commit: hookOf('commit'), abort: hookOf('abort') },
  { timeout: 700 },
);

type Payloads = Record<string, Part>;
type CommitCaller = Caller<commit.Coordinator<Payloads>>;
type Plan = readonly [order: number, behaviours: Readonly<Record<string, Part['behaviour']>>];

class CommitHistory {
  readonly runs: { readonly plan: Plan; readonly result: Result<unknown> }[] = [];
  calls: Calls = {};
}

/** Returns the participants of an order that called a hook. */
function callersOf(calls: Calls, order: number | string, hook: Hook): string[] {
  return (calls[order] ?? []).filter((call) => call.hook === hook).map(({ participant }) => participant);
}

function isResolved(calls: Calls): boolean {
  return Object.keys(calls).every((order) => {
    const finished = [...callersOf(calls, order, 'commit'), ...callersOf(calls, order, 'abort')];
    return callersOf(calls, order, 'prepare').every((participant) => finished.includes(participant));
  });
}

/** Returns a property that holds if it does for every transaction. */
function forEveryRun(holds: (run: CommitHistory['runs'][number], calls: Calls) => boolean) {
  return ({ runs, calls }: CommitHistory): true | string => {
    const wrong = runs.find((run) => !holds(run, calls));
    return wrong === undefined || `${JSON.stringify(wrong)} had the hooks ${JSON.stringify(calls[wrong.plan[0]])}`;
  };
}

export const commitWorkload = defineWorkload({
  name: 'commit',
  processes: THREE,
  hasResource: true,
  // Participants vote no, and each lives in one process.
  plannedErrors: ['TROUPE_COMMIT_ABORTED', 'TROUPE_COMMIT_PARTICIPANT_UNKNOWN'],
  async start(system, placement): Promise<CommitCaller['handle']> {
    await raft.start(system, { machine: Journal, ...placement, storage: { directory: 'data/journal', create: true } });
    const { node, nodes } = placement;
    const placeOf = (name: string) => (nodes === undefined ? { node, process: name } : { node: nodes[name] });
    const placed = THREE.map((name) => [name, { definition: Resource, ...placeOf(name) }]);
    return await commit.start<Payloads>(system, { ...placement, participants: Object.fromEntries(placed) });
  },
  attach: (ctx) => commit.attach<Payloads>(ctx, { participants: { a: Resource, b: Resource, c: Resource } }),
  operations: {
    backup,
    changeMembers,
    async run({ handle, options, settings }: CommitCaller, [order, behaviours]: Plan) {
      const note = valueFor(order, settings);
      const parts = Object.entries(behaviours).map(([name, behaviour]) => [name, { order, behaviour, note }]);
      try {
        return (await handle.run(Object.fromEntries(parts), options)).id;
      } catch (error) {
        if (isTroupeError(error, 'TROUPE_COMMIT_OUTCOME_UNKNOWN') && error.data['id'] === null)
          throw new Error('An unknown outcome has no id.');
        throw error;
      }
    },
    pending: async ({ handle, options }: CommitCaller, _: null) => (await handle.pending(options)).length,
    status: async ({ handle, options }: CommitCaller, _: null) => (await handle.status(options)).size,
    calls: async ({ owner, options }: CommitCaller, _: null) =>
      await (await raft.attach(owner, { machine: Journal })).read(null, options),
  },
  history: () => new CommitHistory(),
  async operate(client, history) {
    if (client.choose('inspect', 2) === 1) return client.call(client.pick('inspection', ['pending', 'status']), null);
    const without = client.choose('without', THREE.length + 1);
    const behaviourOf = () => (['no', 'down', 'hangs'] as const)[19 - client.choose('behaviour', 20)] ?? 'yes';
    const behaviours = THREE.filter((_, index) => index !== without).map((name) => [name, behaviourOf()]);
    const plan: Plan = [client.nextId(), Object.fromEntries(behaviours)];
    const result = await client.call('run', plan);
    history.runs.push({ plan, result });
    if (result.type === 'ok' && Object.values(plan[1]).includes('hangs')) client.reach('a hook times out');
    return result.type === 'fail' && result.message.includes('voted no') && client.reach('a participant votes no');
  },
  async finish(client, history) {
    await client.until('pending', null, (count) => count === 0);
    history.calls = await client.until('calls', null, isResolved);
  },
  promises: {
    'all participants commit, or none does': forEveryRun(({ plan: [order, behaviours] }, calls) => {
      const committed = new Set(callersOf(calls, order, 'commit'));
      if (committed.size === 0) return true;
      const prepared = callersOf(calls, order, 'prepare');
      const isReady = ([name, behaviour]: [string, string]): boolean =>
        committed.has(name) && prepared.includes(name) && (behaviour === 'yes' || behaviour === 'hangs');
      return Object.entries(behaviours).every(isReady) && callersOf(calls, order, 'abort').length === 0;
    }),
    'a reported outcome is final': forEveryRun(
      ({ plan: [order], result: { type } }, calls) =>
        type === 'info' || (type === 'ok') === callersOf(calls, order, 'commit').length > 0,
    ),
    'prepare is called at most once': forEveryRun(({ plan: [order] }, calls) => {
      const prepared = callersOf(calls, order, 'prepare');
      return new Set(prepared).size === prepared.length;
    }),
    'all hooks of a transaction get one global id': forEveryRun(
      ({ plan: [order] }, calls) => new Set(calls[order]?.map(({ globalId }) => globalId)).size <= 1,
    ),
  },
  sometimes: ['a participant votes no', 'a hook times out'],
});
