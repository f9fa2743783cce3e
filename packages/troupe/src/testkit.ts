/** Tools for testing actors: a system with virtual time, and probes. */

export * from '@troupe/actors/testkit';
