/**
 * Looks for a stale read during a lasting outage. The other clients are often waiting for the member that is cut off, just
 * when a write on one side and then a read on the other would show that the two sides disagree.
 */
import type { AnyShape, NodeId } from '@troupe/protocol';
import type { ClientWorld } from '@troupe/sim';
import type { HandlerReply } from '../core/outcome.ts';
import type { CallLimits } from './call-limits.ts';
import type { ClientSettings, RunningClients } from './clients.ts';

/** The write follows the start of the outage within this many ticks. */
const WRITE_DELAY_MAX = 100;
/** An unanswered read keeps further ones from its member for this many ticks. */
const READ_TIMEOUT = 300;

interface OutageClientSettings
  extends Pick<ClientSettings, 'handlers' | 'traits' | 'calls'>,
    Pick<RunningClients, 'members' | 'next'> {
  readonly limits: CallLimits;
  /** The key of the writes. */
  readonly key: string;
}

/** Returns the function to call after each result, which reads its key at the members that are cut off from the replier. */
export function startOutageClient(
  world: ClientWorld<AnyShape>,
  { members, handlers, traits, limits, calls, next, key }: OutageClientSettings,
): (replier: NodeId, key: string) => void {
  if (traits.reads?.[handlers - 1] !== true) return () => {};
  const readAt = new Map<NodeId, number>();
  const readAcross = (replier: NodeId, key: string): void => {
    for (const member of world.cutOffFrom(replier)) {
      if (!members.includes(member) || world.now < (readAt.get(member) ?? -Infinity) + READ_TIMEOUT) continue;
      readAt.set(member, world.now);
      world.request(member, next(handlers - 1, key), () => readAt.delete(member));
    }
  };
  const write = (victim: NodeId): void => {
    const others = world.cutOffFrom(victim).filter((member) => members.includes(member));
    if (others.length === 0) return;
    const call = {
      member: others[world.choose('member', others.length)] as NodeId,
      key,
      isRead: traits.reads?.[0] === true,
    };
    if (!limits.canCheck(call)) return;
    const id = world.request(call.member, next(0, key), (reply: HandlerReply) => {
      limits.onReply(call, calls.answer(reply as never).type !== 'info');
      if ('value' in reply) readAcross(call.member, key);
    });
    if (id !== undefined) limits.onCall(call);
  };
  world.onLastingOutage((victim) => world.after(world.choose('write follows', WRITE_DELAY_MAX), () => write(victim)));
  return readAcross;
}
