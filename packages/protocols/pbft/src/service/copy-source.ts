/** Chooses how a backup reads the replicas. Ordering a query needs disk space at a quorum, and peeking needs none. */

import type { NodeId } from '@troupe/protocol';
import type { AskMember, CopyAnswer, CopySource } from '@troupe/replication';
import { askCheck } from '@troupe/replication/internal';
import { type ClientHost, TIMEOUT_DEFAULT } from '@troupe/service-kit';
import type { PbftStatus } from '../index.ts';
import type { ReplicaEndpoint } from './replica.ts';

interface Replicas {
  readonly faults: number;
  readonly inOrder: AskMember;
  readonly peek: AskMember;
  status(): Promise<ReadonlyMap<NodeId, PbftStatus | Error>>;
}

export function copySource({ faults, inOrder, peek, status }: Replicas): CopySource {
  return async () => {
    const unable = [...(await status()).values()].filter((each) => each instanceof Error || each.isDiskFailing);
    if (unable.length <= faults || unable.every((each) => each instanceof Error)) return inOrder;
    return async (query, options) => {
      const answer = await peek(query, options);
      if (answer.kind !== 'copy-position') return answer;
      // A correct replica has executed each acknowledged command, but it need not be in the quorum that answered.
      const isBehind = (await status()).values().some((each) => !(each instanceof Error) && each.index > answer.index);
      return isBehind ? { kind: 'copy-lost' } : answer;
    };
  };
}

const POLL_MILLISECONDS = 10;

/** Reads the state of one replica, without the others. */
export function replicaSource(host: ClientHost, replica: ReplicaEndpoint): CopySource {
  return () =>
    async (query, { timeout = TIMEOUT_DEFAULT }) => {
      for (const end = host.now() + timeout; host.now() < end; await host.sleep(POLL_MILLISECONDS)) {
        const request = { kind: 'own-copy', query };
        const answer = await askCheck<CopyAnswer | { kind: 'busy' } | { kind: 'dropped' }, object>(
          host,
          replica,
          request,
          { timeout },
        );
        if (answer?.kind === 'dropped') return { kind: 'failed', message: 'it belongs to another party' };
        if (answer?.kind !== 'busy') return answer ?? { kind: 'copy-lost' };
      }
      return { kind: 'failed', message: 'it is still restoring its state' };
    };
}
