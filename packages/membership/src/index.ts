export { MEMBERSHIP_ERRORS, membershipError } from './errors.ts';
export { type Availability, LoadBalancer, type PickOptions } from './load-balancer.ts';
export {
  isLive,
  MEMBERS_MAX,
  METADATA_LENGTH_MAX,
  type Member,
  type MemberStatus,
  NAME_LENGTH_MAX,
  type Profile,
} from './member.ts';
export type { SwimMessage } from './messages.ts';
export {
  PHI_DEFAULTS,
  PhiAccrualDetector,
  type PhiAccrualFailureDetector,
  type PhiSettings,
  phiAccrualFailureDetector,
} from './phi-accrual.ts';
export { checkProfile, SWIM_DEFAULTS, type SwimOptions, type SwimSettings } from './settings.ts';
export { type Resolver, survives } from './split-brain.ts';
export type { Swim, SwimReply, SwimRequest, SwimState } from './state.ts';
export { swim } from './swim.ts';
export {
  EMPTY_VIEW,
  eventsBetween,
  type MembershipEvent,
  nextView,
  PARTITION_HISTORY_MAX,
  type Partition,
  type View,
} from './view.ts';
