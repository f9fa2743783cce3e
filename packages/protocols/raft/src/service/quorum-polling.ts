/**
 * Lets a leader's thread poll for its followers' answers instead of sleeping. That pays only in memory and within one process.
 * Polling would delay the events of a disk or a socket.
 */
import type { Context } from '@troupe/actors';
import type { Companion } from '@troupe/actors/internal';
import { clientHost } from '@troupe/service-kit';
import type { RaftRequest } from '../index.ts';
import type { RaftMember } from './member.ts';

/** A larger proposal holds many commands, and the followers and the client then need the CPU core more. */
const POLLED_BYTES_MAX = 1_024;

export function withQuorumPolling(
  ctx: Context,
  { place }: RaftMember['Options'],
  state: RaftMember['State'],
  inner: Companion,
): Companion {
  if (place !== null || clientHost(ctx).process !== undefined) return inner;
  const { transport } = ctx.cell.kernel.host;
  return {
    ...inner,
    answer(request: RaftRequest | undefined) {
      const isSmall = request?.kind === 'propose' && (request.commands?.[0]?.bytes ?? 0) <= POLLED_BYTES_MAX;
      if (isSmall && state.leadership?.peers.length) transport.expectQuorum?.();
      return inner.answer(request);
    },
  };
}
