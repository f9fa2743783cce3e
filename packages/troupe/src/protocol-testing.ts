/** Tools for testing protocol cores. */

export {
  type CoreRun,
  checkCore,
  type Mutation,
  mutate,
  type NetworkFaults,
  type NetworkOptions,
  type Observation,
  type Random,
  TestNetwork,
} from '@troupe/protocol/testing';
