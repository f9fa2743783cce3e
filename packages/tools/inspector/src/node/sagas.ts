/** Presents sagas as runs, in the same form as workflows. */

import type { BareKernel } from '@troupe/actors/host';
import type { SagaHandle, SagaInfo } from '@troupe/saga/service';
import { PAGE_SIZE, type Params, type RunDetail, type RunList, type RunRow } from '../answers.ts';
import { RequestError } from '../errors.ts';
import { oneOf, required } from '../params.ts';
import { shown } from '../preview.ts';
import { handleOf, LIMITS } from './services.ts';

type Sagas = SagaHandle<unknown, Record<string, unknown>>;

const SAGA_STATUSES = ['running', 'completed', 'compensating', 'compensated', 'failed'] as const;

const sagasOf = (kernel: BareKernel, params: Params): Sagas => handleOf(kernel, params, ['saga']);

const sagaRow = (type: string, { id, status, startedAt, updatedAt }: SagaInfo<unknown, unknown>): RunRow => ({
  id,
  type,
  status,
  startedAt,
  endedAt: status === 'completed' || status === 'compensated' ? updatedAt : undefined,
});

/** Lists the sagas whose id begins with `search`. */
export async function listSagas(kernel: BareKernel, params: Params): Promise<RunList> {
  const sagas = sagasOf(kernel, params);
  const { search = '', after } = params;
  const filter = params['status'] === undefined ? undefined : { status: oneOf(params, 'status', SAGA_STATUSES) };
  const [exact, page] = await Promise.all([
    search !== '' && after === undefined ? sagas.get(search, LIMITS) : undefined,
    sagas.list({ ...filter, ...LIMITS, after: after ?? search, limit: PAGE_SIZE + 1 }),
  ]);
  const found = [...(exact === undefined ? [] : [exact]), ...page].filter(
    ({ id, status }) => id.startsWith(search) && status === (filter?.status ?? status),
  );
  const rows = found.slice(0, PAGE_SIZE).map((saga) => sagaRow(sagas.name, saga));
  const next = found.length > PAGE_SIZE ? (rows.at(-1) as RunRow).id : null;
  return { types: [sagas.name], statuses: SAGA_STATUSES, rows, next };
}

export async function readSaga(kernel: BareKernel, params: Params): Promise<RunDetail> {
  const [sagas, id] = [sagasOf(kernel, params), required(params, 'id')];
  const saga = await sagas.get(id, LIMITS);
  if (saga === undefined)
    throw new RequestError(404, `There is no saga '${id}'. A finished one may have been removed.`);
  const { steps, failure, status, data, results } = saga;
  const labelled = Object.entries(results).map(([step, result]) => [`result of ${step}`, result] as const);
  return {
    ...sagaRow(sagas.name, saga),
    steps: steps.map(({ error, retryAt, ...step }) => ({ ...step, dueAt: retryAt, error: error?.message })),
    omitted: 0,
    error: failure === null ? undefined : `${failure.step}: ${failure.message}`,
    canRetry: status === 'failed',
    // A saga with a parked action has no failure yet.
    canCancel: status === 'running' || (status === 'failed' && failure === null),
    values: shown(params, [['input', data], ...labelled.filter(([, result]) => result !== undefined)]),
  };
}

export const retrySaga = (kernel: BareKernel, params: Params): Promise<void> =>
  sagasOf(kernel, params).retry(required(params, 'id'), LIMITS);

export const cancelSaga = (kernel: BareKernel, params: Params): Promise<void> =>
  sagasOf(kernel, params).cancel(required(params, 'id'), LIMITS);
