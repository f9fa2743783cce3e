/**
 * Cluster membership: numbered views in a log that supports compare-and-set, and heartbeats that bypass the log.
 *
 * Every change is one append at the expected position, so all processes agree on each view. A member is evicted after
 * it has missed `evictTicks` heartbeats. A missed heartbeat counts only if the observer could read the log during that
 * tick. A process that is cut off or paused, or whose broker is down, therefore evicts no other process.
 *
 * The heartbeats also give each process its peers, which need no log. An evicted process that is still running joins
 * again. A process that finds its name in the view with an earlier incarnation replaces that member, so the host must
 * first check that the earlier incarnation does not respond.
 */

import { compareIds } from '@troupe/protocol';

/** One incarnation of a process. */
export interface Member {
  /** The name, which is unique in a view. */
  readonly process: string;
  /** An id that no other incarnation has. */
  readonly incarnation: string;
  /** The application's version. */
  readonly version: string;
  /** The names of its nodes when it started. */
  readonly nodes: readonly string[];
}

/** The members at one time. */
export interface View {
  /** Starts at 1. The empty view before that has the number 0. */
  readonly number: number;
  /** Sorted by process name. */
  readonly members: readonly Member[];
}

/** The last entry of the view log, or the entry to append after `position`. */
export interface LogEntry {
  /** The position of the last entry, or 0 if the log is empty. */
  readonly position: number;
  /** The view. */
  readonly view: View;
}

/** A sign of life from a process. */
export interface Heartbeat {
  /** The sender's name. */
  readonly process: string;
  /** The sender's incarnation. */
  readonly incarnation: string;
  /** The number of the sender's view. */
  readonly view: number;
  /** Whether this is the sender's last heartbeat. */
  readonly isLast: boolean;
}

/** The effects of the membership core. */
export interface MembershipEffects {
  /** Sends a heartbeat to one incarnation, or to all processes. */
  heartbeat(heartbeat: Heartbeat, to: string | undefined): void;
  /**
   * Reads the log, after appending `proposal` if the log still ends at its position. Report the outcome with
   * `onLogResult`, in a later step.
   */
  request(id: number, proposal: LogEntry | undefined): void;
  /** The process has a newer view. */
  view(view: View): void;
  /** A process has been heard from for the first time, or again. */
  peerUp(incarnation: string, name: string): void;
  /** A peer has been unresponsive for `evictTicks`, has left, or has been replaced by a new incarnation. */
  peerDown(incarnation: string, reason: 'unresponsive' | 'left' | 'replaced'): void;
  /** This process is out of the cluster, because it has left or because another incarnation has taken its name. */
  ended(reason: 'left' | 'replaced'): void;
}

/** What a process knows about another that is a peer, a member or both. */
interface Contact {
  readonly name: string;
  isPeer: boolean;
  /** The ticks since its last heartbeat. */
  silentTicks: number;
  /** How many of those ticks count toward its eviction. */
  missedTicks: number;
  /** The latest incarnations that it has replaced as a peer, and the number of the view at that time. */
  replaced?: { readonly incarnations: readonly string[]; readonly view: number };
}

/** The state of one process. */
export interface Membership {
  /** This process. */
  readonly self: Member;
  /** The number of missed heartbeats after which a member is evicted. */
  readonly evictTicks: number;
  /** `joined` stays set after an eviction. */
  phase: 'joining' | 'joined' | 'leaving' | 'ended';
  /** The latest view. */
  view: View;
  /** The other processes, by incarnation. */
  readonly contacts: Map<string, Contact>;
  /** The id of the latest request to the log. */
  request: number;
  /** Whether that request is unanswered. */
  isWaiting: boolean;
  /** The ticks since that request. */
  requestTicks: number;
  /** Whether a result from the log has been counted since the last tick. */
  isTickCounted: boolean;
  /** Another incarnation with this name that has sent a heartbeat. */
  rival: string | undefined;
  /** The ticks for which the log has given this name to an incarnation that sends none. */
  rivalMissedTicks: number;
}

/** The most processes that one process keeps track of. Heartbeats from further processes are ignored. */
export const PROCESSES_MAX = 4_096;
/** A heartbeat may arrive just after the observer's tick, so one silent tick means nothing. */
const SUSPECT_TICKS = 2;
/** The ticks after which a request to the log counts as failed. */
const REQUEST_TICKS_MAX = 4;
/** Without any other reason, the log is read this often, in case it has lost entries. */
const REFRESH_TICKS = 60;
/** How many earlier incarnations of a peer are remembered. */
const REPLACED_MAX = 8;

/** Creates the state of a process that is about to join. Call `onTick` to start. */
export function createMembership(self: Member, evictTicks: number): Membership {
  return {
    self,
    evictTicks,
    phase: 'joining',
    view: { number: 0, members: [] },
    contacts: new Map(),
    request: 0,
    isWaiting: false,
    requestTicks: 0,
    isTickCounted: false,
    rival: undefined,
    rivalMissedTicks: 0,
  };
}

/** Advances time by one heartbeat interval. Do not catch up after a pause. */
export function onTick(state: Membership, out: MembershipEffects): void {
  if (state.phase === 'ended') return;
  sendHeartbeat(state, out);
  state.isTickCounted = false;
  let hasSuspect = false;
  let peers = 0;
  for (const [incarnation, contact] of state.contacts) {
    if (++contact.silentTicks > state.evictTicks) dropPeer(incarnation, contact, 'unresponsive', out);
    if (contact.isPeer) peers++;
    if (contact.isPeer && contact.silentTicks < SUSPECT_TICKS) continue;
    if (hasMember(state.view, incarnation)) hasSuspect = true;
    else if (!contact.isPeer) state.contacts.delete(incarnation);
  }
  if (++state.requestTicks > REQUEST_TICKS_MAX && state.isWaiting) onLogResult(state, state.request, undefined, out);
  const { view, self } = state;
  const isSettled = state.phase === 'joined' && hasMember(view, self.incarnation) && view.members.length === 1 + peers;
  if (!state.isWaiting && (hasSuspect || !isSettled || state.requestTicks >= REFRESH_TICKS)) request(state, out);
}

/** Handles a heartbeat from another process. */
export function onHeartbeat(state: Membership, heartbeat: Heartbeat, out: MembershipEffects): void {
  const { process: name, incarnation } = heartbeat;
  if (state.phase === 'ended') return;
  if (heartbeat.view > state.view.number && !state.isWaiting) request(state, out);
  if (name === state.self.process) {
    if (incarnation !== state.self.incarnation) state.rival = heartbeat.isLast ? undefined : incarnation;
    return;
  }
  const contact = contactOf(state, incarnation, name);
  if (contact === undefined) return;
  if (heartbeat.isLast) return dropPeer(incarnation, contact, 'left', out);
  contact.silentTicks = 0;
  contact.missedTicks = 0;
  if (contact.isPeer) return;
  for (const [id, other] of state.contacts) {
    if (other.name !== name || !other.isPeer) continue;
    if (isPredecessor(state, heartbeat, id, other)) return;
    const incarnations = [id, ...(other.replaced?.incarnations ?? [])].slice(0, REPLACED_MAX);
    contact.replaced = { incarnations, view: state.view.number };
    dropPeer(id, other, 'replaced', out);
  }
  contact.isPeer = true;
  sendHeartbeat(state, out, incarnation);
  out.peerUp(incarnation, name);
}

/** Handles the outcome of a request: the last entry of the log, or undefined if the request failed. */
export function onLogResult(state: Membership, id: number, last: LogEntry | undefined, out: MembershipEffects): void {
  if (id !== state.request || !state.isWaiting || state.phase === 'ended') return;
  state.isWaiting = false;
  if (last === undefined) {
    // Read again on the next tick. An append may have succeeded, and no other process would know of that view.
    state.requestTicks = REFRESH_TICKS;
    return forgetMissed(state);
  }
  if (last.view.number > state.view.number) {
    state.view = last.view;
    out.view(last.view);
  }
  const { self, view } = state;
  const isLost = last.view.number < view.number || !isSame(last.view.members, view.members);
  const known = isLost ? merge(state, last.view) : view.members;
  const holder = known.find((member) => member.process === self.process);
  const isMember = holder?.incarnation === self.incarnation;
  if (state.phase === 'leaving' && !isMember) return end(state, 'left', out);
  if (state.phase === 'joined' && holder !== undefined && !isMember) {
    if (holder.incarnation === state.rival) return end(state, 'replaced', out);
    // A view that was restored after a loss may name an incarnation that is dead.
    if (!state.isTickCounted) state.rivalMissedTicks++;
    state.isTickCounted = true;
    if (state.rivalMissedTicks <= state.evictTicks) return;
  } else state.rivalMissedTicks = 0;
  if (isMember && state.phase === 'joining') {
    state.phase = 'joined';
    sendHeartbeat(state, out);
  }
  if (isMember) countMissed(state);
  else forgetMissed(state);
  const members = known.filter(
    ({ process: name, incarnation }) =>
      name !== self.process && (state.contacts.get(incarnation)?.missedTicks ?? 0) < state.evictTicks,
  );
  if (state.phase !== 'leaving') members.push(self);
  members.sort((a, b) => compareIds(a.process, b.process));
  if (isLost || !isSame(members, last.view.members))
    request(state, out, { position: last.position, view: { number: view.number + 1, members } });
}

/** Starts to leave the cluster. `ended` follows when the log has a view without this process. */
export function leave(state: Membership, out: MembershipEffects): void {
  if (state.phase === 'ended') return;
  state.phase = 'leaving';
  if (!state.isWaiting) request(state, out);
}

/** Stops without waiting for the log. The other members evict this process later. */
export function abandon(state: Membership, out: MembershipEffects): void {
  if (state.phase !== 'ended') end(state, 'left', out);
}

function end(state: Membership, reason: 'left' | 'replaced', out: MembershipEffects): void {
  state.phase = 'ended';
  sendHeartbeat(state, out);
  out.ended(reason);
}

/** Returns whether a heartbeat comes from an earlier incarnation of a current peer, which it must not displace. */
function isPredecessor({ view }: Membership, heartbeat: Heartbeat, peerId: string, peer: Contact): boolean {
  const { replaced } = peer;
  if (replaced?.incarnations.includes(heartbeat.incarnation))
    return !(view.number > replaced.view && hasMember(view, heartbeat.incarnation));
  // A new process has no view yet. If its first heartbeats are lost, it is accepted when it enters the view.
  return heartbeat.view > 0 && peer.silentTicks < SUSPECT_TICKS && hasMember(view, peerId);
}

/** Returns the members to restore after the log has lost entries. A process that has joined since then keeps its name. */
function merge({ view, contacts }: Membership, logged: View): Member[] {
  const members = new Map(logged.members.map((member) => [member.process, member]));
  for (const member of view.members) {
    const other = members.get(member.process);
    if (other === undefined || contacts.get(member.incarnation)?.replaced?.incarnations.includes(other.incarnation))
      members.set(member.process, member);
  }
  return [...members.values()];
}

function countMissed(state: Membership): void {
  for (const { process: name, incarnation } of state.view.members) {
    const contact = name === state.self.process ? undefined : contactOf(state, incarnation, name);
    if (contact !== undefined && !state.isTickCounted && contact.silentTicks >= SUSPECT_TICKS) contact.missedTicks++;
  }
  state.isTickCounted = true;
}

/** Gives every member the full time again, because this process may have been the one that was cut off. */
function forgetMissed(state: Membership): void {
  for (const contact of state.contacts.values()) contact.missedTicks = 0;
}

function contactOf({ contacts }: Membership, incarnation: string, name: string): Contact | undefined {
  if (!contacts.has(incarnation) && contacts.size < PROCESSES_MAX)
    contacts.set(incarnation, { name, isPeer: false, silentTicks: 0, missedTicks: 0 });
  return contacts.get(incarnation);
}

function dropPeer(
  incarnation: string,
  contact: Contact,
  reason: 'unresponsive' | 'left' | 'replaced',
  out: MembershipEffects,
): void {
  if (!contact.isPeer) return;
  contact.isPeer = false;
  out.peerDown(incarnation, reason);
}

function request(state: Membership, out: MembershipEffects, proposal?: LogEntry): void {
  state.isWaiting = true;
  state.requestTicks = 0;
  out.request(++state.request, proposal);
}

function sendHeartbeat({ self, view, phase }: Membership, out: MembershipEffects, to?: string): void {
  out.heartbeat(
    { process: self.process, incarnation: self.incarnation, view: view.number, isLast: phase === 'ended' },
    to,
  );
}

const hasMember = (view: View, id: string): boolean => view.members.some(({ incarnation }) => incarnation === id);

const isSame = (a: readonly Member[], b: readonly Member[]): boolean =>
  a.length === b.length && a.every(({ incarnation }, at) => incarnation === b[at]?.incarnation);
