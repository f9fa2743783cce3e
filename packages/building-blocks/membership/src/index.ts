export { membershipError } from './core/errors.ts';
export { type Availability, LoadBalancer, type PickOptions } from './core/load-balancer.ts';
export {
  isLive,
  MEMBERS_MAX,
  type Member,
  type MemberStatus,
  type Profile,
} from './core/member.ts';
export type { SwimMessage } from './core/messages.ts';
export {
  PhiAccrualDetector,
  type PhiAccrualFailureDetector,
  type PhiSettings,
  phiAccrualFailureDetector,
} from './core/phi-accrual.ts';
export { checkProfile, SWIM_DEFAULTS, type SwimOptions, type SwimSettings } from './core/settings.ts';
export { type Resolver, survives } from './core/split-brain.ts';
export type { Swim, SwimReply, SwimRequest, SwimState } from './core/state.ts';
export { swim } from './core/swim.ts';
export {
  EMPTY_VIEW,
  eventsBetween,
  type MembershipEvent,
  nextView,
  PARTITION_HISTORY_MAX,
  type Partition,
  type View,
} from './core/view.ts';
