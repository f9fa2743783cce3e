/**
 * Keeps a standby from taking over while a step blocks the thread of the active orchestrator. That orchestrator cannot
 * renew its lease, and its successor would run the step again. Safety does not depend on this.
 */
import type { ClientHost } from '@troupe/service-kit';
import type { StatusReply } from './candidate.ts';
import type { OrchestratorRef } from './orchestrator-client.ts';

/**
 * Asks all orchestrators for their status, until one is active or all have answered. An ask to a node that is down
 * fails immediately.
 *
 * @returns How long the active orchestrator took to answer, or 0 if there is none.
 */
export async function delayOfActive(
  host: ClientHost,
  refs: readonly OrchestratorRef[],
  timeout: number,
): Promise<number> {
  const since = host.now();
  const { promise, resolve } = Promise.withResolvers<number>();
  const asks = refs.map(async (ref) => {
    const answer = await ref.ask.call({ kind: 'status' }, { timeout });
    if (answer.kind === 'done' && (answer.value as StatusReply).status.role === 'active') resolve(host.now() - since);
  });
  void Promise.allSettled(asks).then(() => resolve(0));
  return await promise;
}
