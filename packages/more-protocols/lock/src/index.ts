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
} from './core/backend.ts';
export { isPermanent, type LockErrorCode, lockError, unavailable } from './core/errors.ts';
export { type Fence, FencingGuard } from './core/guard.ts';
export { type Completion, Lease, type LeaseHost, type LeaseListener, notOwner, timedOut } from './core/lease.ts';
export { type QuorumOptions, quorumBackend } from './core/quorum.ts';
export { retry } from './core/retry.ts';
export { LOCK_RULES, type LockRules } from './core/rules.ts';
export { type LockServer, serverBackend } from './core/server.ts';
export {
  type LockCommand,
  type LockListing,
  type LockListQuery,
  type LockQuery,
  type LockResult,
  type LockTable,
  lockTable,
} from './core/table.ts';
export { afterDeadline, afterRunning } from './core/timeouts.ts';
export { TokenFloor } from './core/tokens.ts';
