/**
 * Wraps the SWIM core in a script that the properties can read: late joins, a long split and a slow member. The simulator's
 * own partitions overlap and are hidden from properties, so they cannot show which side should survive.
 */

import { isLive, type Swim, type SwimMessage, type SwimOptions, type SwimState } from '@troupe/membership';
import type { Core, Effects, Event, NodeId, Ticks } from '@troupe/protocol';

/** Something that affects the listed members from tick `from` until tick `until`. */
export interface Episode {
  readonly members: readonly NodeId[];
  readonly from: number;
  readonly until: number;
}

export interface Script {
  /** The tick at which this member starts. */
  readonly startAt: number;
  /** No message passes between the listed members and the others. */
  readonly split: Episode;
  /** The listed members handle each message `delay` ticks late, while their timers fire on time. */
  readonly slow: Episode & { readonly delay: number };
  /** The tick at which the last episode ends. */
  readonly end: number;
}

export interface ScriptedState {
  readonly script: Script;
  readonly swim: SwimState;
  phase: 'waiting' | 'running' | 'stopped';
  readonly delayed: { readonly due: number; readonly from: NodeId; readonly message: SwimMessage }[];
}

export type Scripted = Omit<Swim, 'Options' | 'State' | 'Timer'> & {
  Options: SwimOptions & { readonly script: Script };
  State: ScriptedState;
  Timer: Swim['Timer'] | 'start' | 'deliver';
};

export function isDuring({ from, until }: Episode, now: number): boolean {
  return from <= now && now < until;
}

export function isAcross({ members }: Episode, a: NodeId, b: NodeId): boolean {
  return members.includes(a) !== members.includes(b);
}

export function scripted(core: Core<Swim>): Core<Scripted> {
  return {
    name: core.name,
    init: ({ script, ...options }) => ({ script, swim: core.init(options, undefined), phase: 'waiting', delayed: [] }),
    step(state, event, out) {
      const inner = state.phase === 'waiting' ? whileWaiting(state, event, out) : whileRunning(state, event, out);
      if (inner === undefined) return;
      const { swim } = state;
      core.step(swim, inner, out as unknown as Effects<Swim>);
      const own = swim.members.get(swim.self);
      if (own !== undefined && !isLive(own) && swim.leaving === null) state.phase = 'stopped';
    },
  };
}

function whileWaiting(state: ScriptedState, event: Event<Scripted>, out: Effects<Scripted>): Event<Swim> | undefined {
  const wait = state.script.startAt - event.now;
  if (wait > 0) {
    if (event.kind === 'start') out.setTimer('start', wait as Ticks);
    return undefined;
  }
  out.cancelTimer('start');
  state.phase = 'running';
  return { kind: 'start', now: event.now, restarted: false };
}

function whileRunning(state: ScriptedState, event: Event<Scripted>, out: Effects<Scripted>): Event<Swim> | undefined {
  if (state.phase === 'stopped') return undefined;
  const { delayed, script, swim } = state;
  const { now } = event;
  if (event.kind === 'message') {
    if (isDuring(script.split, now) && isAcross(script.split, swim.self, event.from)) return undefined;
    if (!isDuring(script.slow, now) || !script.slow.members.includes(swim.self)) return event;
    const { delay } = script.slow;
    if (delayed.push({ due: now + delay, from: event.from, message: event.message }) === 1)
      out.setTimer('deliver', delay as Ticks);
    return undefined;
  }
  if (event.kind !== 'timeout' || event.timer !== 'deliver') return event as Event<Swim>;
  const first = delayed.shift();
  if (delayed[0] !== undefined) out.setTimer('deliver', Math.max(0, delayed[0].due - now) as Ticks);
  return first && { kind: 'message', now, from: first.from, message: first.message };
}
