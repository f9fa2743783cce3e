export { hashKey, POSITION_MAX } from './hash.ts';
export { HashRing, type RingOptions, type TokenRange } from './hash-ring.ts';
export { jumpHash } from './jump-hash.ts';
export type { RingMember, WeightedMember } from './members.ts';
export { type Move, moves } from './moves.ts';
export { Rendezvous, rendezvousScorer } from './rendezvous.ts';
