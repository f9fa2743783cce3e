/** Tools for testing actors: a system with virtual time, and probes. */

export {
  type LogEntry,
  type Match,
  type Probe,
  type Received,
  type TestSystem,
  type TestSystemOptions,
  testSystem,
  type WaitOptions,
} from '@troupe/actors/testkit';
