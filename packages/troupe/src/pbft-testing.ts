/** Byzantine replicas for tests and simulations. */

export * from '@troupe/pbft/testing';
