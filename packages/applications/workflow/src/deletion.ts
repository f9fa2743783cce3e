/**
 * Deletes a run, but not before its parent has fetched its large output. The caller asks the parent, because a child
 * that did so could deadlock with the parent's fetch.
 */

import type { BareKernel } from '@troupe/actors/host';
import { type ClientHost, type RequestOptions, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import { nameOf, workflowError } from './errors.ts';
import { type Parent, runRef } from './run-state.ts';

/** How often the parent is asked, in milliseconds. */
const POLL = 100;

/** Resolves with whether the run existed. @throws (rejects) TROUPE_WORKFLOW_NOT_FINISHED */
export async function deleteRun(
  host: ClientHost,
  kernel: BareKernel,
  { workflow, id }: Pick<Parent, 'workflow' | 'id'>,
  limits: RequestOptions,
): Promise<boolean> {
  const { ask } = runRef(kernel, workflow, id);
  const end = host.now() + (limits.timeout ?? TIMEOUT_DEFAULT);
  let answer = await ask.delete(undefined, limits);
  while (typeof answer !== 'boolean') {
    const parent = answer;
    if (!(await isWaiting(kernel, parent, limits))) answer = await ask.delete(parent, limits);
    else if (host.now() + POLL < end) await host.sleep(POLL);
    else {
      const message = `Cannot delete ${nameOf(workflow, id)}: its parent, ${nameOf(parent.workflow, parent.id)}, has not fetched its output. Let the parent continue, or terminate it.`;
      throw workflowError('TROUPE_WORKFLOW_NOT_FINISHED', message, { workflow, id });
    }
  }
  return answer;
}

async function isWaiting(kernel: BareKernel, parent: Parent, limits: RequestOptions): Promise<boolean> {
  const { startedAt, generation, pending } = await runRef(kernel, parent.workflow, parent.id).ask.get(
    undefined,
    limits,
  );
  const isSame = startedAt === parent.startedAt && generation === parent.generation;
  return isSame && pending.some(({ index }) => index === parent.index);
}
