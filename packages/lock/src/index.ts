export type {
  Absent,
  Busy,
  Cancel,
  Claim,
  Done,
  Failed,
  Granted,
  Holder,
  LockBackend,
  LockScheduler,
  Released,
  Ticket,
} from './backend.ts';
export { LOCK_ERRORS, type LockErrorCode, lockError, unavailable } from './errors.ts';
export { type Fence, FencingGuard } from './guard.ts';
export { type Completion, Lease, type LeaseHost, type LeaseListener, notOwner, timedOut } from './lease.ts';
export { type QuorumOptions, quorumBackend } from './quorum.ts';
export { retry } from './retry.ts';
export { LOCK_RULES, type LockRules } from './rules.ts';
export { type LockServer, serverBackend } from './server.ts';
export { type LockCommand, type LockResult, type LockTable, lockTable } from './table.ts';
