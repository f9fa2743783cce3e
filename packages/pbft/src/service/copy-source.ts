/** Chooses how a backup reads the replicas. Ordering a query needs disk space at a quorum, and peeking needs none. */
import type { NodeId } from '@troupe/protocol';
import type { AskMember, CopySource } from '@troupe/replication';
import type { PbftStatus } from '../index.ts';

interface Replicas {
  readonly faults: number;
  readonly inOrder: AskMember;
  /** Undefined while a replica of release 0.2 may run. */
  readonly peek: AskMember | undefined;
  status(): Promise<ReadonlyMap<NodeId, PbftStatus | Error>>;
}

export function copySource({ faults, inOrder, peek, status }: Replicas): CopySource {
  return async () => {
    const unable = [...(await status()).values()].filter((each) => each instanceof Error || each.isDiskFailing);
    if (peek === undefined || unable.length <= faults || unable.every((each) => each instanceof Error)) return inOrder;
    return async (query, options) => {
      const answer = await peek(query, options);
      if (answer.kind !== 'copy-position') return answer;
      // A correct replica has executed each acknowledged command, but it need not be in the quorum that answered.
      const isBehind = (await status()).values().some((each) => !(each instanceof Error) && each.index > answer.index);
      return isBehind ? { kind: 'copy-lost' } : answer;
    };
  };
}
