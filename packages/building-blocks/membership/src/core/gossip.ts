/** Infection-style dissemination (SWIM §4.1): each message carries recent changes. */
import type { NodeId } from '@troupe/protocol';
import { isLive, type Member } from './member.ts';
import { type Body, MESSAGE_VERSION, RUMORS_MAX, type Rumor } from './messages.ts';
import { type Out, ownRecord, type SwimState } from './state.ts';

/** The number of members that one round of gossip reaches. */
export const FANOUT = 3;
/** A rumor is sent this many times for each decimal digit of the cluster's size. */
const RETRANSMITS = 4;
/** The sequence number of a ping that is not part of a probe. */
const NO_PROBE = 0;

/** Stores a record and queues it for dissemination. */
export function record(state: SwimState, member: Member, accuser: NodeId | null = null): void {
  state.members.set(member.id, member);
  state.changed = true;
  spread(state, { member, accuser });
}

export function spread(state: SwimState, rumor: Rumor): void {
  // A joining member learns the whole cluster, which the others know already.
  if (rumor.member.id !== state.self && rumor.accuser === null && ownRecord(state).status === 'joining') return;
  state.rumors = state.rumors.filter((queued) => queued.rumor.member.id !== rumor.member.id);
  state.rumors.unshift({ rumor, sent: 0 });
}

/** Replaces this member's own record with one of a higher incarnation, and gossips it immediately. */
export function announce(state: SwimState, change: Partial<Member>, out: Out): void {
  const own = ownRecord(state);
  record(state, { ...own, incarnation: own.incarnation + 1, ...change });
  gossip(state, out);
}

export function gossip(state: SwimState, out: Out): void {
  if (state.rumors.length === 0) return;
  for (const peer of sample(state.peers, FANOUT, out)) send(state, peer, { kind: 'gossip' }, out);
}

/** Sends a record to the member that it describes. If the member is running, the ack carries its refutation. */
export function challenge(state: SwimState, member: Member, out: Out): void {
  sendTo(state, member, { kind: 'ping', sequence: NO_PROBE, origin: null }, out);
}

/** Sends a message to a known member. */
export function send(state: SwimState, to: NodeId, body: Body, out: Out): void {
  const recipient = state.members.get(to);
  if (recipient === undefined) out.ignore('unknown member');
  else sendTo(state, recipient, body, out);
}

/** Returns up to `count` distinct ids, chosen at random. */
export function sample(ids: readonly NodeId[], count: number, out: Out): NodeId[] {
  const pool = [...ids];
  return pool.length <= count ? pool : Array.from({ length: count }, () => takeRandom(pool, out));
}

/** Removes a random id from a non-empty list and returns it. */
export function takeRandom(pool: NodeId[], out: Out): NodeId {
  return pool.splice(out.choose('member', pool.length), 1)[0] as NodeId;
}

function sendTo(state: SwimState, recipient: Member, body: Body, out: Out): void {
  const rumors = isLive(recipient) ? takeRumors(state) : [];
  const { cluster } = state.settings;
  out.send(recipient.id, { version: MESSAGE_VERSION, cluster, sender: ownRecord(state), recipient, rumors, ...body });
}

function takeRumors(state: SwimState): Rumor[] {
  const limit = RETRANSMITS * Math.ceil(Math.log10(state.members.size + 1));
  return state.rumors.splice(0, RUMORS_MAX).map((queued) => {
    if (++queued.sent < limit) state.rumors.push(queued);
    return queued.rumor;
  });
}
