/** Presents the runs of workflows, with their histories. */

import type { BareKernel } from '@troupe/actors/host';
import type { HistoryEntry, RunInfo, Workflows } from '@troupe/workflow';
import { PAGE_SIZE, type Params, type RunDetail, type RunList, type RunRow, type RunStep } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { oneOf, required } from '../params.ts';
import { shown } from '../preview.ts';
import { handleOf, LIMITS } from './services.ts';

const STATUSES = [
  'running',
  'waiting',
  'compensating',
  'parked',
  'completed',
  'failed',
  'cancelled',
  'terminated',
] as const;
const STEPS_MAX = 200;
const VALUES_MAX = 20;

function locate(kernel: BareKernel, params: Params): readonly [Workflows, type: string] {
  const workflows = handleOf<Workflows>(kernel, params, ['workflow']);
  return [workflows, oneOf(params, 'type', workflows.workflows)];
}

const rowOf = ({ id, workflow, status, startedAt, endedAt }: RunInfo): RunRow => ({
  id,
  type: workflow,
  status,
  startedAt,
  endedAt,
});

/** Lists the runs whose id begins with `search`. */
export async function listRuns(kernel: BareKernel, params: Params): Promise<RunList> {
  const [workflows, workflow] = locate(kernel, params);
  const { search = '', after } = params;
  const status = params['status'] === undefined ? undefined : oneOf(params, 'status', STATUSES);
  const matches = (run: RunInfo): boolean => run.id.startsWith(search) && run.status === (status ?? run.status);
  const exact = search !== '' && after === undefined ? await workflows.get(workflow, search, LIMITS) : undefined;
  const found = exact !== undefined && matches(exact) ? [exact] : [];
  const page = await workflows.list({
    ...LIMITS,
    workflow,
    status,
    limit: PAGE_SIZE + 1,
    after: { workflow, id: after ?? search },
  });
  found.push(...page.filter(matches));
  const rows = found.slice(0, PAGE_SIZE).map(rowOf);
  const next = found.length > PAGE_SIZE ? (rows.at(-1) as RunRow).id : null;
  return { types: workflows.workflows, statuses: STATUSES, rows, next };
}

export async function readRun(kernel: BareKernel, params: Params): Promise<RunDetail> {
  const [[workflows, type], id] = [locate(kernel, params), required(params, 'id')];
  const run = await workflows.get(type, id, LIMITS);
  if (run === undefined)
    throw new RequestError(404, `${type} has no run '${id}'. A finished one may have been removed.`);
  const history = await workflows.history(type, id, LIMITS);
  const steps = history.filter(({ kind }) => kind !== 'start' && kind !== 'random' && kind !== 'version');
  const results = steps.filter(({ kind, value }) => kind !== 'event' && value !== undefined).slice(-VALUES_MAX);
  return {
    ...rowOf(run),
    steps: steps.slice(-STEPS_MAX).map((entry) => stepOf(entry, run)),
    omitted: Math.max(0, steps.length - STEPS_MAX),
    generation: run.generation,
    error: run.error?.message,
    canRetry: run.status === 'parked',
    canCancel: run.endedAt === undefined && run.status !== 'compensating',
    values: shown(params, [
      ['input', history[0]?.value],
      ...(run.progress === undefined ? [] : [['progress', run.progress] as const]),
      ...(run.output === undefined ? [] : [['output', run.output] as const]),
      ...results.map(({ name, value }) => [`result of ${name}`, value] as const),
    ]),
  };
}

function stepOf({ kind, name, status, startedAt, endedAt, attempts = 0, error }: HistoryEntry, run: RunInfo): RunStep {
  const pending =
    status === 'pending' ? run.pending.find((each) => each.kind === kind && each.name === name) : undefined;
  const titles = { sleep: 'sleep', wait: `wait for ${name}`, event: `received ${name}`, compensation: `undo ${name}` };
  return {
    name: titles[kind as keyof typeof titles] ?? name,
    status: status !== 'pending' ? status : kind === 'sleep' || kind === 'wait' ? 'waiting' : 'running',
    failures: pending?.failures ?? Math.max(0, attempts - (status === 'completed' ? 1 : 0)),
    startedAt,
    endedAt: endedAt ?? (status === 'abandoned' ? (run.endedAt ?? startedAt) : undefined),
    dueAt: pending?.dueAt,
    error: (error ?? pending?.error)?.message,
  };
}

export async function retryRun(kernel: BareKernel, params: Params): Promise<void> {
  const [[workflows, type], id] = [locate(kernel, params), required(params, 'id')];
  if (!(await workflows.retry(type, id, LIMITS))) throw new RequestError(409, `The run '${id}' is not parked.`);
}

export async function cancelRun(kernel: BareKernel, params: Params): Promise<void> {
  const [workflows, type] = locate(kernel, params);
  await workflows.cancel(type, required(params, 'id'), LIMITS);
}
