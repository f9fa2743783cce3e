/** Distributed locks with fencing tokens: `import * as lock from 'troupe/lock'`. */
export { type Fence, FencingGuard, type LockErrorCode } from '../index.ts';
export { type ConnectOptions, connect, type ServerStatus } from './connect.ts';
export { type AttachOptions, attach, type StartOptions, start } from './embedded.ts';
export type { HeldLock } from './held-lock.ts';
export type { HeldLocks } from './held-locks.ts';
export type { LockInfo, Locks } from './locks.ts';
export type { LockMetadata, LockOptions, LocksOptions, TryLockOptions } from './options.ts';
