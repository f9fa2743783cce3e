/** Exchanges of the full member table, which admit new members, repair lost gossip and reunite a split cluster. */
import type { NodeId, Ticks } from '@troupe/protocol';
import { announce, challenge, FANOUT, sample, send } from './gossip.ts';
import type { Member } from './member.ts';
import type { survives } from './split-brain.ts';
import { type Out, ownRecord, type SwimState } from './state.ts';

/** The length of a sync round, in probe intervals. */
const ROUND_INTERVALS = 5;
/** A member syncs once per round for up to this many members. It syncs less often above, to keep its traffic constant. */
const MEMBERS_PER_ROUND = 16;

export function sendTable(state: SwimState, to: NodeId, kind: 'sync' | 'sync-reply', out: Out): void {
  send(state, to, { kind, members: [...state.members.values()] }, out);
}

export function setSyncTimer(state: SwimState, out: Out): void {
  const { probeInterval, stableMultiplier = 1 } = state.settings;
  out.setTimer('sync', (ROUND_INTERVALS * probeInterval * (state.isResting ? stableMultiplier : 1)) as Ticks);
}

export function onSyncTimeout(state: SwimState, out: Out): void {
  setSyncTimer(state, out);
  const round = ++state.syncRounds;
  // SWIM never contacts a failed member again, so the two sides of a healed partition would stay apart.
  const failed = state.view.members.filter(({ status }) => status === 'failed');
  if (failed.length > 0) challenge(state, failed[round % failed.length] as Member, out);
  const rounds = Math.ceil(state.members.size / MEMBERS_PER_ROUND);
  if (state.peers.length > 0 && out.choose('skip sync', rounds) === 0)
    sendTable(state, state.peers[out.choose('member', state.peers.length)] as NodeId, 'sync', out);
}

export function requestAdmission(state: SwimState, out: Out): void {
  const remaining = state.peers.filter((id) => !state.sponsors.has(id));
  const targets = state.settings.resolver === null ? sample(remaining, FANOUT, out) : remaining;
  for (const id of targets) sendTable(state, id, 'sync', out);
}

/**
 * Makes a joining member active once it has enough sponsors. With a resolver, the sponsors must form a side that would
 * survive a split. Otherwise the losing side could admit members that are unknown to the winning side, and outgrow it.
 */
export function admitIfSponsored(state: SwimState, decide: typeof survives, out: Out): void {
  const { resolver } = state.settings;
  const members = [...state.members.values()].filter(({ status }) => status !== 'left');
  const isOurs = ({ id }: Member): boolean => id === state.self || state.sponsors.has(id);
  const ours = members.filter(isOurs);
  const others = members.filter((member) => !isOurs(member));
  const isSponsored =
    resolver === null ? ours.some(({ joinOrder }) => joinOrder !== null) : decide(resolver, ours, others);
  if (!isSponsored && others.length > 0) return;
  const youngest = members.reduce((max, { joinOrder }) => Math.max(max, joinOrder ?? 0), 0);
  state.sponsors.clear();
  announce(state, { status: 'active', joinOrder: ownRecord(state).joinOrder ?? youngest + 1 }, out);
}
