/** Applies a lowered `retention` to the runs that have ended. The entity of the index makes the pass over them. */

import { clusterSupports, Defaults } from '@troupe/actors/internal';
import { kernelOf } from '@troupe/entity/extension';
import { isTransient } from '@troupe/protocol/internal';
import type { Lifetime } from '@troupe/service-kit';
import { StatusIndex } from './status-index.ts';

/** The delay while the cluster is being upgraded or the entity cannot be reached, in milliseconds. */
const RETRY = 60_000;

/** Reports a workflow's retention when its service starts. */
export function announceRetention(lifetime: Lifetime, workflow: string, retention: number): void {
  const { host } = lifetime;
  const kernel = kernelOf(host.owner);
  if (lifetime.isClosed || !kernel.use(Defaults).get('retentionOfEndedRuns')) return;
  const repeat = (): void => {
    const stopListening = lifetime.onClose(
      host.after(RETRY, () => {
        stopListening();
        announceRetention(lifetime, workflow, retention);
      }),
    );
  };
  if (!clusterSupports(kernel, '0.4')) return repeat();
  StatusIndex.refOn(kernel as never, workflow)
    .ask.setRetention(retention)
    .catch((err: unknown) => {
      if (lifetime.isClosed) return;
      if (isTransient(err)) repeat();
      else host.log.warn({ workflow, err }, 'the retention of ended runs could not be checked');
    });
}
