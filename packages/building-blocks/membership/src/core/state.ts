/** The state of one member, and the types of the SWIM core. */
import { type Effects, type NodeId, type RequestId, type Shape, sortedIds } from '@troupe/protocol';
import type { Member, Profile } from './member.ts';
import type { Rumor, SwimMessage } from './messages.ts';
import { checkProfile, type SwimOptions, type SwimSettings, settingsOf } from './settings.ts';
import { EMPTY_VIEW, type MembershipEvent, type View } from './view.ts';

/** The types of the SWIM core. */
export type Swim = Shape<{
  Options: SwimOptions;
  State: SwimState;
  Message: SwimMessage;
  Timer: 'probe' | 'ack' | 'sync' | `suspicion ${string}`;
  Request: SwimRequest;
  Reply: SwimReply;
  Indication: MembershipEvent;
}>;

export type Out = Effects<Swim>;

/** A request to a member. */
export type SwimRequest =
  /**
   * If `after` is the current version, the reply is `unchanged`. With `probesSoon`, the next probe follows within
   * `probeInterval`, even if `stableMultiplier` has postponed it.
   */
  | { readonly kind: 'view'; readonly after?: number; readonly probesSoon?: boolean }
  | ({ readonly kind: 'update' } & Partial<Profile>)
  /** The reply waits until another member knows of the departure, or for a few probe intervals. */
  | { readonly kind: 'leave' }
  /** Marks a failed member as left, so that it no longer counts in the split-brain resolver. */
  | { readonly kind: 'remove'; readonly id: NodeId };

/** A member's reply to a request. */
export type SwimReply =
  | { readonly kind: 'view'; readonly version: number; readonly view: View }
  | { readonly kind: 'unchanged' | 'done' }
  | { readonly kind: 'rejected'; readonly reason: 'invalid request' | 'unknown member' | 'not failed' };

/** @internal */
export interface Probe {
  /** The target's record when the probe began. */
  readonly target: Member;
  readonly sequence: number;
  /** Intermediaries that have not sent a nack yet. Null before the indirect phase. */
  intermediaries: NodeId[] | null;
}

/** @internal */
export interface Suspicion {
  /** The record that takes effect unless the member refutes it. */
  readonly verdict: Member;
  readonly startedAt: number;
  readonly accusers: NodeId[];
  /** Direct pings sent since the suspicion timed out. */
  finalPings: number;
}

/** The state of one member. Read `view`. The other fields are internal. */
export interface SwimState {
  readonly self: NodeId;
  readonly settings: SwimSettings;
  readonly members: Map<NodeId, Member>;
  /** Whether `members` changed in this step. `view`, `version` and `peers` are updated at the end of the step. */
  changed: boolean;
  view: View;
  version: number;
  /** The other live members, sorted. */
  peers: readonly NodeId[];
  /** The peers that remain to be probed in this round. */
  unprobed: NodeId[];
  probe: Probe | null;
  sequence: number;
  /** Lifeguard's local health multiplier, from 1 to `slowdownMax`. */
  slowdown: number;
  /** Whether the probe timer runs for `stableMultiplier` intervals. */
  isResting?: boolean;
  readonly suspicions: Map<NodeId, Suspicion>;
  /** At most one for each member. The first ones are sent next. */
  rumors: { readonly rumor: Rumor; sent: number }[];
  syncRounds: number;
  /** While joining: the members that have recorded this member and sent their own view. */
  readonly sponsors: Set<NodeId>;
  leaving: { readonly requests: (RequestId | null)[]; rounds: number } | null;
}

export function initialState(options: SwimOptions): SwimState {
  const settings = settingsOf(options);
  checkProfile(options);
  const { self, nodes, role = '', metadata = {} } = options;
  const joinOrder = nodes.includes(self) ? 0 : null;
  const members = new Map<NodeId, Member>();
  for (const id of sortedIds(nodes))
    members.set(id, { id, status: 'joining', incarnation: 0, joinOrder, role: '', metadata: {} });
  members.set(self, { id: self, status: 'joining', incarnation: 1, joinOrder, role, metadata: { ...metadata } });
  return {
    self,
    settings,
    members,
    changed: true,
    view: EMPTY_VIEW,
    version: 0,
    peers: sortedIds(nodes).filter((id) => id !== self),
    unprobed: [],
    probe: null,
    sequence: 0,
    slowdown: 1,
    suspicions: new Map(),
    rumors: [],
    syncRounds: 0,
    sponsors: new Set(),
    leaving: null,
  };
}

export function ownRecord(state: SwimState): Member {
  return state.members.get(state.self) as Member;
}

export function adjustSlowdown(state: SwimState, change: 1 | -1): void {
  state.slowdown = Math.max(1, Math.min(state.settings.slowdownMax, state.slowdown + change));
}
