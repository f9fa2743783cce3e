/** Byzantine replicas for tests and simulations. */

export {
  type Behaviour,
  type ByzantineOptions,
  byzantine,
  decode,
  type Frame,
  type Message,
  type MessageKind,
  type MessageOf,
  type Origin,
  seal,
} from '@troupe/pbft/testing';
