/**
 * A leader that continues from the fallback snapshot of a clean stop has a log that edited code replays to another state.
 * It therefore replaces that log with a snapshot before it adds a member. It does not do so earlier, because the log can
 * still repair a snapshot that omits data.
 */
import type { Context } from '@troupe/actors';
import type { Companion } from '@troupe/actors/internal';
import { askCheck, type FallbackUse } from '@troupe/replication/internal';
import { clientHost } from '@troupe/service-kit';
import type { MembershipChange, RaftReply, RaftRequest } from '../index.ts';
import { nodeChangesIn } from './client/membership-checks.ts';
import type { RaftMember } from './member.ts';

export function withJoinSnapshot(ctx: Context, state: RaftMember['State'], checks: Companion): Companion {
  const ask = (request: RaftRequest): Promise<RaftReply | undefined> =>
    askCheck<RaftReply, RaftRequest>(clientHost(ctx), ctx.self as never, request, {});
  let isCompacting = false;
  async function compact(): Promise<void> {
    isCompacting = true;
    await ask({ kind: 'take-snapshot' });
    await ask({ kind: 'drop-retained' });
    isCompacting = false;
  }
  function mayAdd(): boolean {
    const fallback = checks.answer({ kind: 'fallback-use' }) as FallbackUse | undefined;
    if (fallback?.position === undefined || state.durable.log.base.index >= fallback.position) return true;
    if (!fallback.isPending && !isCompacting) void compact();
    return false;
  }
  return {
    ...checks,
    answer(request: RaftRequest | undefined) {
      const isAdding = request?.kind === 'change-membership' && state.leadership !== null && adds(request.change);
      if (!isAdding || mayAdd()) return checks.answer(request);
      // The caller retries this rejection.
      const detail = 'The leader is preparing a snapshot for the new member.';
      return {
        kind: 'refused',
        reason: 'too-many-outstanding',
        leader: state.settings.self,
        detail,
      } satisfies RaftReply;
    },
  };
}

/** The core has not validated the change yet. A witness gets no state. */
function adds(change: MembershipChange): boolean {
  return nodeChangesIn(change).some(({ kind }) => kind === 'add-voter' || kind === 'add-learner');
}
