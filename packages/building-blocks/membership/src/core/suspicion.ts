/**
 * Merges records into the member table, and runs the suspicion mechanism (SWIM §4.2, Lifeguard §IV-B).
 *
 * Unlike in SWIM, a member declares a live member failed only after its own final pings go unanswered. Otherwise a member
 * that returns from a partition would spread the failures it saw there, and remove healthy members everywhere.
 */
import type { NodeId, Ticks } from '@troupe/protocol';
import { announce, challenge, record, spread } from './gossip.ts';
import { isLive, isSameRecord, MEMBERS_MAX, type Member, overrides } from './member.ts';
import { adjustSlowdown, type Out, ownRecord, type Suspicion, type SwimState } from './state.ts';

export const SUSPICION_TIMER = 'suspicion ';
/** The number of independent confirmations that reduce a suspicion to its shortest length (Lifeguard's K). */
const CONFIRMATIONS = 3;
const FINAL_PINGS = 3;

/** Takes in a record from any source. `accuser` is the member whose probe failed, if known. */
export function merge(state: SwimState, member: Member, accuser: NodeId | null, now: number, out: Out): void {
  const known = state.members.get(member.id);
  if (member.id === state.self) refute(state, member, out);
  else if (known === undefined && state.members.size >= MEMBERS_MAX) out.ignore('too many members');
  else if (known === undefined || overrides(member, known)) {
    if (member.status === 'failed' && known !== undefined && isLive(known)) verifyFailure(state, member, now, out);
    else accept(state, member, accuser, now, out);
  } else if (member.status === 'suspect') confirm(state, member, accuser, now, out);
}

export function onSuspicionTimeout(state: SwimState, id: NodeId, now: number, out: Out): void {
  const suspicion = state.suspicions.get(id);
  if (suspicion === undefined) return;
  if (suspicion.finalPings < FINAL_PINGS) sendFinalPing(state, suspicion, out);
  else accept(state, suspicion.verdict, null, now, out);
}

function accept(state: SwimState, member: Member, accuser: NodeId | null, now: number, out: Out): void {
  record(state, member, accuser);
  const open = state.suspicions.get(member.id);
  if (open !== undefined) {
    if (overrides(open.verdict, member)) return;
    state.suspicions.delete(member.id);
    out.cancelTimer(`${SUSPICION_TIMER}${member.id}`);
  }
  if (member.status !== 'suspect') return;
  const suspicion = openSuspicion(state, member, now);
  if (accuser !== null) suspicion.accusers.push(accuser);
  setSuspicionTimer(state, suspicion, now, out);
}

function openSuspicion(state: SwimState, member: Member, now: number): Suspicion {
  const suspicion: Suspicion = {
    verdict: { ...member, status: 'failed' },
    startedAt: now,
    accusers: [],
    finalPings: 0,
  };
  state.suspicions.set(member.id, suspicion);
  return suspicion;
}

/** Shortens a suspicion for each further member whose own probe failed. */
function confirm(state: SwimState, member: Member, accuser: NodeId | null, now: number, out: Out): void {
  const suspicion = state.suspicions.get(member.id);
  if (accuser === null || suspicion?.verdict.incarnation !== member.incarnation || suspicion.finalPings > 0) return;
  if (suspicion.accusers.length > CONFIRMATIONS || suspicion.accusers.includes(accuser)) return;
  suspicion.accusers.push(accuser);
  spread(state, { member, accuser });
  setSuspicionTimer(state, suspicion, now, out);
}

function setSuspicionTimer(state: SwimState, suspicion: Suspicion, now: number, out: Out): void {
  const { probeInterval, suspicionMultiplier, unconfirmedMultiplier } = state.settings;
  const min = suspicionMultiplier * Math.max(1, Math.log10(state.peers.length + 1)) * probeInterval;
  const max = unconfirmedMultiplier * min;
  const expected = Math.max(1, Math.min(CONFIRMATIONS, state.peers.length - 1));
  const confirmed = Math.log(Math.max(1, suspicion.accusers.length)) / Math.log(expected + 1);
  const deadline = suspicion.startedAt + Math.round(Math.max(min, max - (max - min) * confirmed));
  out.setTimer(`${SUSPICION_TIMER}${suspicion.verdict.id}`, Math.max(0, deadline - now) as Ticks);
}

/** Another member has declared a failure. The view stays unchanged while this member checks it. */
function verifyFailure(state: SwimState, member: Member, now: number, out: Out): void {
  const open = state.suspicions.get(member.id);
  if (open !== undefined && open.finalPings > 0 && !overrides(member, open.verdict)) return;
  sendFinalPing(state, openSuspicion(state, member, now), out);
}

function sendFinalPing(state: SwimState, suspicion: Suspicion, out: Out): void {
  suspicion.finalPings++;
  challenge(state, suspicion.verdict, out);
  out.setTimer(`${SUSPICION_TIMER}${suspicion.verdict.id}`, (state.settings.probeTimeout * state.slowdown) as Ticks);
}

/**
 * Overrides a wrong record of this member. A restarted member begins at incarnation 1, so the record's incarnation can be
 * higher than its own.
 */
function refute(state: SwimState, rumor: Member, out: Out): void {
  const own = ownRecord(state);
  if (rumor.incarnation < own.incarnation || isSameRecord(rumor, own)) return;
  const incarnation = rumor.incarnation + 1;
  if (rumor.status === 'suspect') adjustSlowdown(state, 1);
  if (rumor.status === 'left' && own.status !== 'left') {
    // The others no longer count this member, so it needs a new admission.
    state.sponsors.clear();
    announce(state, { incarnation, status: 'joining', joinOrder: null }, out);
  } else {
    const joinOrder = (rumor.joinOrder ?? -1) > (own.joinOrder ?? -1) ? rumor.joinOrder : own.joinOrder;
    announce(state, { incarnation, joinOrder }, out);
  }
}
