export {
  type AttachOptions,
  attach,
  type ConnectOptions,
  connect,
  type Fence,
  FencingGuard,
  type HeldLock,
  type HeldLocks,
  type LockInfo,
  type LockMetadata,
  type LockOptions,
  type Locks,
  type ServerStatus,
  type StartOptions,
  start,
  type TryLockOptions,
} from '@troupe/lock/service';
export type {} from './common-types.ts';
