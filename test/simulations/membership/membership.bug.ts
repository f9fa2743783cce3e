/** Known mistakes in membership protocols, which the simulation must find. */

import { type Member, type Swim, type SwimMessage, survives, swim } from '@troupe/membership';
import { swimWith } from '@troupe/membership/testing';
import type { Core } from '@troupe/protocol';
import { mutate } from '@troupe/protocol/testing';
import type { InjectedBug } from '@troupe/sim';
import type { MembershipObserved } from './properties.ts';
import { type Scripted, scripted } from './scripted.ts';

type Bug = InjectedBug<Scripted, MembershipObserved>;

export const bugs: readonly Bug[] = [
  bug(
    'membership-1',
    'a restarted member does not refute a record with a higher incarnation than its own',
    mutate(swim, {
      event: (event, { self, members }) =>
        event.kind === 'message' ? { ...event, message: capped(event.message, members.get(self) as Member) } : event,
    }),
  ),
  bug(
    'membership-2',
    'failed members are never contacted again, so a healed partition stays two clusters',
    mutate(swim, {
      out: (out, { members }, event) => ({
        send(to, message) {
          if (event.kind !== 'timeout' || members.get(to)?.status !== 'failed') out.send(to, message);
        },
      }),
    }),
  ),
  bug('membership-3', 'without Lifeguard, a slow member declares healthy members failed', {
    ...swim,
    init: (options) => swim.init({ ...options, unconfirmedMultiplier: 1, slowdownMax: 1 }, undefined),
  }),
  bug(
    'membership-4',
    'both halves of an even split consider themselves the majority',
    swimWith((resolver, reachable, others) => {
      const isHalf = reachable.filter(({ joinOrder }) => joinOrder !== null).length === others.length;
      return (resolver.strategy === 'keep-majority' && isHalf) || survives(resolver, reachable, others);
    }),
  ),
];

function bug(id: string, what: string, core: Core<Swim>): Bug {
  return { id, what, inject: (simulation) => ({ ...simulation, core: scripted(core) }) };
}

/** Hides the records of this member that have a higher incarnation than its own. */
function capped(message: SwimMessage, own: Member): SwimMessage {
  const cap = (member: Member): Member => (member.id === own.id && member.incarnation > own.incarnation ? own : member);
  const rumors = message.rumors.map((rumor) => ({ ...rumor, member: cap(rumor.member) }));
  const result = { ...message, recipient: cap(message.recipient), rumors };
  return 'members' in result ? { ...result, members: result.members.map(cap) } : result;
}
