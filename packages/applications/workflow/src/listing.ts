/** Reads pages of runs from the store, through the index by status where that is complete. */

import { actorError, optionInvalid } from '@troupe/actors';
import { describeNamespace, kernelOf } from '@troupe/entity/extension';
import { readStates } from '@troupe/entity/internal';
import { type Lifetime, limitedCall, mustBeInteger, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import type { AnyWorkflow } from './flow.ts';
import { BYTES_MAX } from './limits.ts';
import { describeRun, type RunInfo, type RunState, type RunStatus, STATUSES, typeOf } from './run-state.ts';
import { StatusIndex } from './status-index.ts';

/** Options of `list`. The timeout applies to each read of the store. */
export interface ListOptions extends RequestOptions {
  /** Lists only the runs of this workflow. */
  readonly workflow?: AnyWorkflow | string | undefined;
  /** Lists only the runs with this status. */
  readonly status?: RunStatus | undefined;
  /** Lists only the runs whose id starts with this string. */
  readonly prefix?: string | undefined;
  /** The last run of the previous page. */
  readonly after?: Pick<RunInfo, 'workflow' | 'id'> | undefined;
  /** The most runs, from 1 to 1,000. @default 100 */
  readonly limit?: number | undefined;
}

const INDEX_TIMEOUT = 1_000;

/** @param workflows Their names, in order. */
export async function listRuns(
  lifetime: Lifetime,
  workflows: readonly string[],
  { status, prefix = '', after, limit = 100 }: ListOptions,
  limits: RequestOptions,
): Promise<RunInfo[]> {
  mustBeInteger('limit', limit, 1, 1_000);
  if (status !== undefined && !STATUSES.includes(status))
    throw optionInvalid('status', `one of ${STATUSES.join(', ')}`, status);
  if (typeof prefix !== 'string' || prefix.length > BYTES_MAX.id)
    throw optionInvalid('prefix', `a string of at most ${BYTES_MAX.id} characters`, prefix);
  if (after !== undefined && (typeof after?.workflow !== 'string' || typeof after.id !== 'string'))
    throw optionInvalid('after', 'a run of the previous page', after);
  const { host } = lifetime;
  const runs: RunInfo[] = [];
  for (const name of workflows) {
    if (after !== undefined && name < after.workflow) continue;
    const label = status && (await isIndexed(lifetime, name, limits)) ? status : undefined;
    let last = name === after?.workflow ? after.id : undefined;
    do {
      if (lifetime.isClosed) throw actorError('TROUPE_STOPPED', 'The workflows have stopped.');
      const page = await limitedCall(host, 'workflows.list', limits, () =>
        readStates<RunState>(kernelOf(host.owner), typeOf(name), last, { label, prefix }),
      );
      for (const [id, state] of page.states)
        if ((status ?? state.status) === state.status && runs.push(describeRun(name, id, state)) === limit) return runs;
      last = page.last;
    } while (last !== undefined);
  }
  return runs;
}

/** A list needs only the store, so it reads all records if the index's entity does not answer soon. */
async function isIndexed(lifetime: Lifetime, workflow: string, limits: RequestOptions): Promise<boolean> {
  const { owner } = lifetime.host;
  const kernel = kernelOf(owner);
  if (lifetime.isClosed) return false;
  const { acceptsAnyType, wasAlwaysIndexed } = (await describeNamespace(owner, 'workflow')) ?? {};
  if (acceptsAnyType === false) return false;
  if (wasAlwaysIndexed === true) return true;
  const { ask } = StatusIndex.refOn(kernel as never, workflow);
  const timeout = Math.min(limits.timeout ?? TIMEOUT_DEFAULT, INDEX_TIMEOUT);
  return await ask.isComplete(undefined, { timeout }).catch(() => false);
}
