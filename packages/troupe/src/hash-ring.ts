export {
  HashRing,
  hashKey,
  jumpHash,
  type Move,
  moves,
  Rendezvous,
  type RingMember,
  type RingOptions,
  type TokenRange,
  type WeightedMember,
} from '@troupe/hash-ring';
