/** The failure detector: direct and indirect probes (SWIM §3.1, §4.3) that adapt to local health (Lifeguard §IV-A). */
import type { NodeId, Ticks } from '@troupe/protocol';
import { sample, send, takeRandom } from './gossip.ts';
import { isLive, type Member } from './member.ts';
import type { Body } from './messages.ts';
import { adjustSlowdown, type Out, type SwimState } from './state.ts';
import { merge } from './suspicion.ts';

type Of<Kind> = Extract<Body, { kind: Kind }>;

/** Pings the next peer. Each round visits every peer once, in random order. */
export function startProbe(state: SwimState, out: Out): void {
  const target = nextTarget(state, out);
  if (target === undefined) return;
  const sequence = ++state.sequence;
  state.probe = { target, sequence, intermediaries: null };
  send(state, target.id, { kind: 'ping', sequence, origin: null }, out);
  out.setTimer('ack', (state.settings.probeTimeout * state.slowdown) as Ticks);
}

/** Sets the timer of the next probe. It is longer while nothing suggests a change. */
export function setProbeTimer(state: SwimState, out: Out): void {
  const { probeInterval, stableMultiplier = 1 } = state.settings;
  state.isResting = stableMultiplier > 1 && state.leaving === null && isStable(state);
  out.setTimer('probe', (probeInterval * (state.isResting ? stableMultiplier : state.slowdown)) as Ticks);
}

/** Returns to the usual probe interval. */
export function stopResting(state: SwimState, out: Out): void {
  if (state.isResting !== true) return;
  state.isResting = false;
  out.setTimer('probe', state.settings.probeInterval as Ticks);
}

function isStable({ slowdown, rumors, suspicions, members }: SwimState): boolean {
  if (slowdown > 1 || rumors.length > 0 || suspicions.size > 0) return false;
  return [...members.values()].every(({ status }) => status === 'active' || status === 'left');
}

export function onAckTimeout(state: SwimState, out: Out): void {
  const { probe } = state;
  if (probe === null) return;
  stopResting(state, out);
  const { sequence, target } = probe;
  const others = state.peers.filter((id) => id !== target.id && !state.suspicions.has(id));
  probe.intermediaries = sample(others, state.settings.indirectProbes, out);
  for (const id of probe.intermediaries) send(state, id, { kind: 'ping-req', sequence, target: target.id }, out);
}

/** Suspects the target if the interval ends without an ack. */
export function finishProbe(state: SwimState, now: number, out: Out): void {
  const { probe } = state;
  if (probe === null) return;
  state.probe = null;
  // If the intermediaries did not answer either, the fault may be this member's own.
  if (probe.intermediaries?.length !== 0) adjustSlowdown(state, 1);
  merge(state, { ...probe.target, status: 'suspect' }, state.self, now, out);
}

export function onPing(state: SwimState, from: NodeId, { sequence, origin }: Of<'ping'>, out: Out): void {
  send(state, from, { kind: 'ack', sequence, origin, target: state.self }, out);
}

/** Sends the nack immediately rather than after a timeout, so that an intermediary keeps no state. */
export function onPingReq(state: SwimState, from: NodeId, { sequence, target }: Of<'ping-req'>, out: Out): void {
  send(state, target, { kind: 'ping', sequence, origin: from }, out);
  send(state, from, { kind: 'nack', sequence }, out);
}

export function onAck(state: SwimState, { sequence, origin, target }: Of<'ack'>, out: Out): void {
  if (origin !== null) send(state, origin, { kind: 'ack', sequence, origin: null, target }, out);
  else if (state.probe?.sequence === sequence && state.probe.target.id === target) {
    state.probe = null;
    out.cancelTimer('ack');
    adjustSlowdown(state, -1);
  }
}

export function onNack({ probe }: SwimState, from: NodeId, { sequence }: Of<'nack'>): void {
  if (probe?.sequence === sequence) probe.intermediaries &&= probe.intermediaries.filter((id) => id !== from);
}

function nextTarget(state: SwimState, out: Out): Member | undefined {
  if (state.unprobed.length === 0) state.unprobed = [...state.peers];
  while (state.unprobed.length > 0) {
    const member = state.members.get(takeRandom(state.unprobed, out)) as Member;
    if (isLive(member)) return member;
  }
  return undefined;
}
