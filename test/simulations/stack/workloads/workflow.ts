/** Workflows on a Raft store: idempotent starts, races, events, sleeps, cancellation and compensation. */
import * as workflow from '@troupe/workflow';
import { backup, changeMembers } from '../administration.ts';
import { valueFor } from '../values.ts';
import { type Caller, defineWorkload, firstWrong, type Result, THREE } from '../workload.ts';
import { Delivery, PARCEL_MISSING } from './workflow-definitions.ts';

/** Further starts repeat these runs. */
const RUNS = 8;

type WorkflowCaller = Caller<workflow.Workflows>;

/** Resolves with false if the run does not exist or has ended. */
const ifAccepted = (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    (error) => (/WORKFLOW_(NOT_FOUND|FINISHED)$/.test(error.code) ? false : Promise.reject(error)),
  );

/** Retries a run if it is parked for a cause that a retry removes, and returns whether it was. */
async function retry({ handle, options }: WorkflowCaller, id: number): Promise<boolean> {
  const run = await handle.get(Delivery, `${id}`, options);
  // Random crashes can look like those of a faulty step.
  const isExpected =
    run?.error?.code === 'TROUPE_WORKFLOW_STEP_CRASHED' || run?.error?.message.includes(PARCEL_MISSING) === true;
  return run?.status === 'parked' && isExpected && (await ifAccepted(handle.retry(Delivery, `${id}`, options)));
}

const operations = {
  backup,
  changeMembers,
  begin: ({ handle, options, settings }: WorkflowCaller, id: number) =>
    handle.begin(Delivery, { id, value: valueFor(id, settings) }, { ...options, id: `${id}` }),
  pay: ({ handle, options }: WorkflowCaller, id: number) =>
    ifAccepted(handle.send(Delivery, `${id}`, 'payment', id, { ...options, requestId: 'payment' })),
  cancel: ({ handle, options }: WorkflowCaller, id: number) => ifAccepted(handle.cancel(Delivery, `${id}`, options)),
  list: async ({ handle, options }: WorkflowCaller, _: null) =>
    (await handle.list(options)).map(({ id }) => Number(id)),
  retry,
  async read(caller: WorkflowCaller, id: number) {
    const { handle, options } = caller;
    const { status, output } = (await handle.get(Delivery, `${id}`, options)) as workflow.RunInfo<number>;
    if (status === 'parked') await retry(caller, id);
    const history = await handle.history(Delivery, `${id}`, options);
    const count = (kind: string): number => history.filter((entry) => entry.kind === kind).length;
    const undone = history.flatMap(({ kind, name }) => (kind === 'compensation' ? [name] : []));
    return { id, status, output, undone, starts: count('start'), events: count('event') };
  },
};

interface History {
  readonly calls: { readonly name: string; readonly id: number; readonly result: Result<unknown> }[];
  readonly runs: Awaited<ReturnType<typeof operations.read>>[];
}

const isAcknowledged = ({ calls }: History, name: string, id: number): boolean =>
  calls.some(
    (call) => call.name === name && call.id === id && call.result.type === 'ok' && call.result.value !== false,
  );

function ofEachRun(holds: (run: History['runs'][number], history: History) => boolean) {
  return (history: History): true | string => firstWrong(history.runs, (run) => holds(run, history));
}

export const workflowWorkload = defineWorkload({
  name: 'workflow',
  processes: THREE,
  hasAnySize: true,
  probe: ['list', null],
  canJoin: true,
  canBeLocal: true,
  start: (system, { node: _node, ...placement }) => workflow.start(system, { workflows: [Delivery], ...placement }),
  attach: (ctx) => workflow.attach(ctx, { workflows: [Delivery] }),
  operations,
  history: (): History => ({ calls: [], runs: [] }),
  async operate(client, history) {
    const id = client.choose('run', RUNS);
    const chosen = client.pick('operation', ['begin', 'begin', 'begin', 'pay', 'pay', 'cancel', 'retry'] as const);
    const name = chosen === 'cancel' && id >= 2 ? 'pay' : chosen;
    const result = await client.call(name, id);
    history.calls.push({ name, id, result });
    if (name === 'retry' && result.type === 'ok' && result.value)
      client.reach('a parked run is retried during traffic');
  },
  async finish(client, history) {
    const ids = await client.until('list', null);
    for (const id of ids) await client.until('pay', id);
    for (const id of ids) {
      const run = await client.until('read', id, ({ status }) => ['completed', 'failed', 'cancelled'].includes(status));
      history.runs.push(run);
      client.reach(run.status === 'completed' ? 'a run completes' : 'a run is compensated');
    }
  },
  promises: {
    'an acknowledged start is final': ({ calls, runs }) => {
      const lost = calls.find(
        ({ name, id, result }) => name === 'begin' && result.type === 'ok' && !runs.some((run) => run.id === id),
      );
      return lost === undefined || `the run ${lost.id} is missing`;
    },
    'a start without effect begins no run': ofEachRun((run, { calls }) =>
      calls.some(({ name, id, result }) => name === 'begin' && id === run.id && result.type !== 'fail'),
    ),
    'a repeated start or event applies once': ofEachRun(({ starts, events }) => starts === 1 && events <= 1),
    'a run ends as its function and its callers decide': ofEachRun(({ id, status, output, undone }, history) => {
      if (status === 'cancelled') return history.calls.some((call) => call.name === 'cancel' && call.id === id);
      if (status === 'failed') return id % 3 === 0 && `${undone}` === 'right,left';
      return output === id && id % 3 !== 0 && undone.length === 0 && !isAcknowledged(history, 'cancel', id);
    }),
  },
  sometimes: ['a run completes', 'a run is compensated', 'a parked run is retried during traffic'],
});
