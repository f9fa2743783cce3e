/**
 * SWIM group membership with the Lifeguard extensions, as a core (a sans-I/O protocol state machine).
 *
 * Once messages arrive within `probeTimeout` again, all views converge, every stopped member is marked failed or left, and
 * no running member is declared failed. The core persists nothing and tolerates loss, duplication and reordering.
 *
 * @paper Das, Gupta and Motivala, "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (2002)
 * @paper Dadgar, Phillips and Currey, "Lifeguard: Local Health Awareness for More Accurate Failure Detection" (2018)
 */
import { type Core, compareIds, type NodeId, type Ticks, unreachable } from '@troupe/protocol';
import { gossip } from './gossip.ts';
import { isLive, type Member } from './member.ts';
import { reasonToDrop, type SwimMessage } from './messages.ts';
import {
  finishProbe,
  onAck,
  onAckTimeout,
  onNack,
  onPing,
  onPingReq,
  setProbeTimer,
  startProbe,
  stopResting,
} from './probe.ts';
import { continueLeaving, finishLeaving, onRequest } from './requests.ts';
import { survives } from './split-brain.ts';
import { initialState, type Out, ownRecord, type Swim, type SwimState } from './state.ts';
import { merge, onSuspicionTimeout, SUSPICION_TIMER } from './suspicion.ts';
import { admitIfSponsored, onSyncTimeout, requestAdmission, sendTable, setSyncTimer } from './sync.ts';
import { eventsBetween, nextView } from './view.ts';

/**
 * The membership core. `troupe/membership` runs it on threads. Use it directly to simulate it or to stack another core on it.
 *
 * @example
 * const network = new TestNetwork(swim, { seed: 1, nodes: 5, options: (self, nodes) => ({ self, nodes }) });
 * network.run(5_000);
 * console.log(network.state(nodeId('n1')).view.members);
 */
export const swim: Core<Swim> = swimWith(survives);

/** Returns the core with another split-brain decision, for tests that inject a bug. */
export function swimWith(decide: typeof survives): Core<Swim> {
  return {
    name: 'swim',
    init: initialState,
    step(state, event, out) {
      if (event.kind === 'start') onStart(state, event.now, out);
      else if (event.kind === 'message') onMessage(state, event.from, event.message, event.now, out);
      else if (event.kind === 'timeout') onTimeout(state, event.timer, event.now, out);
      else onRequest(state, event.id, event.request, out);
      if (ownRecord(state).status === 'joining') admitIfSponsored(state, decide, out);
      if (state.changed) publishView(state, decide, event.now, out);
    },
  };
}

function onStart(state: SwimState, now: number, out: Out): void {
  // A caller may still hold a version from before a restart.
  state.version = now;
  requestAdmission(state, out);
  const { probeInterval } = state.settings;
  out.setTimer('probe', (probeInterval - out.choose('probe phase', probeInterval)) as Ticks);
  setSyncTimer(state, out);
}

function onTimeout(state: SwimState, timer: Swim['Timer'], now: number, out: Out): void {
  const { status } = ownRecord(state);
  if (timer === 'probe') {
    if (status === 'left') continueLeaving(state, out);
    else {
      finishProbe(state, now, out);
      if (status === 'joining') requestAdmission(state, out);
      startProbe(state, out);
      gossip(state, out);
    }
    setProbeTimer(state, out);
  } else if (status === 'left') return;
  else if (timer === 'ack') onAckTimeout(state, out);
  else if (timer === 'sync') onSyncTimeout(state, out);
  else onSuspicionTimeout(state, timer.slice(SUSPICION_TIMER.length) as NodeId, now, out);
}

function onMessage(state: SwimState, from: NodeId, message: SwimMessage, now: number, out: Out): void {
  const reason = reasonToDrop(message, from, state.self, state.settings.cluster);
  if (reason !== undefined) {
    out.ignore(reason);
    return;
  }
  const { sender, recipient } = message;
  const isUpToDate = recipient.incarnation === ownRecord(state).incarnation;
  merge(state, sender, null, now, out);
  merge(state, recipient, null, now, out);
  for (const { member, accuser } of message.rumors) merge(state, member, accuser, now, out);
  if (isUpToDate && recipient.status === 'left' && isLive(sender)) finishLeaving(state, out);
  switch (message.kind) {
    case 'ping':
      return onPing(state, from, message, out);
    case 'ping-req':
      return onPingReq(state, from, message, out);
    case 'ack':
      return onAck(state, message, out);
    case 'nack':
      return onNack(state, from, message);
    case 'gossip':
      return;
    case 'sync':
    case 'sync-reply':
      for (const member of message.members) merge(state, member, null, now, out);
      if (message.kind === 'sync') sendTable(state, from, 'sync-reply', out);
      else if (isUpToDate && isLive(recipient) && ownRecord(state).status === 'joining') state.sponsors.add(from);
      return;
    default:
      unreachable(message);
  }
}

function publishView(state: SwimState, decide: typeof survives, now: number, out: Out): void {
  const members = [...state.members.values()].sort((a, b) => compareIds(a.id, b.id));
  const before = state.view;
  state.changed = false;
  stopResting(state, out);
  state.version++;
  state.peers = members.filter((member) => member.id !== state.self && isLive(member)).map(({ id }) => id);
  state.view = nextView(before, members, isServing(state, members, decide), now);
  for (const event of eventsBetween(before, state.view)) out.indicate(event);
}

/** A suspect counts as unreachable, so that the losing side usually stops before the other side fails over. */
function isServing(state: SwimState, members: readonly Member[], decide: typeof survives): boolean {
  const { resolver } = state.settings;
  if (ownRecord(state).status !== 'active') return false;
  if (resolver === null) return true;
  const isReachable = ({ status, incarnation }: Member): boolean =>
    incarnation > 0 && (status === 'active' || status === 'joining');
  const others = members.filter((member) => member.status !== 'left' && !isReachable(member));
  return decide(resolver, members.filter(isReachable), others);
}
