/** Byzantine replicas for tests and simulations. */

export {
  type Batch,
  type Behaviour,
  type ByzantineOptions,
  byzantine,
  type ClientRequest,
  decode,
  type Frame,
  type Message,
  type MessageKind,
  type MessageOf,
  type Origin,
  seal,
} from '@troupe/pbft/testing';
