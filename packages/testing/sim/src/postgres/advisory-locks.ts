/** The advisory locks of all sessions. PGlite cannot wait, so a statement that must wait is undone and run again later. */

import type { BackendSession } from './backend-session.ts';
import { RAISE } from './catalog.ts';

/** `WHEN OTHERS` does not catch this error, so it ends the statement. */
export const INTERRUPT = `${RAISE}57014 canceling statement due to user request`;

export interface AdvisoryLock {
  readonly key: string;
  readonly isShared: boolean;
  readonly isTransactional: boolean;
}

/** The state of the transaction that requests a lock. A timeout of 0 is disabled. */
export interface LockState {
  readonly isStateless: boolean;
  readonly isReadOnly: boolean;
  readonly lockTimeout: number;
  readonly statementTimeout: number;
}

export interface LockWait extends LockState {
  readonly lock: AdvisoryLock;
  readonly timer: NodeJS.Timeout | undefined;
  /** The reply for the next attempt, after a timeout or a cancellation. */
  failure?: string;
}

export class AdvisoryLocks {
  private readonly sessions: ReadonlyMap<number, BackendSession>;
  private readonly onWake: () => void;

  constructor(sessions: ReadonlyMap<number, BackendSession>, onWake: () => void) {
    this.sessions = sessions;
    this.onWake = onWake;
  }

  tryLock(session: BackendSession, lock: AdvisoryLock): boolean {
    if (this.blockers(session, lock).length > 0) return false;
    session.locks = [...session.locks, lock];
    return true;
  }

  /** Returns the reply for the statement. It replaces `session.wait` if the statement must wait. */
  lock(session: BackendSession, lock: AdvisoryLock, state: LockState): string {
    if (this.tryLock(session, lock)) return '';
    if (session.wait?.failure !== undefined) return session.wait.failure;
    const awaited = new Set(this.blockers(session, lock));
    for (const other of awaited) for (const next of this.blockers(other, other.wait?.lock)) awaited.add(next);
    if (awaited.has(session)) return `${RAISE}40P01 deadlock detected`;
    const timeout = Math.min(...[state.lockTimeout, state.statementTimeout].filter((value) => value > 0));
    const [code, kind] = timeout === state.statementTimeout ? ['57014', 'statement'] : ['55P03', 'lock'];
    const expire = (): void => this.cancel(session, `${RAISE}${code} canceling statement due to ${kind} timeout`);
    session.wait = { ...state, lock, timer: Number.isFinite(timeout) ? setTimeout(expire, timeout) : undefined };
    return INTERRUPT;
  }

  unlock(session: BackendSession, { key, isShared }: AdvisoryLock): boolean {
    const index = session.locks.findIndex(
      (held) => held.key === key && held.isShared === isShared && !held.isTransactional,
    );
    if (index >= 0) session.locks = session.locks.toSpliced(index, 1);
    return index >= 0;
  }

  cancel(session: BackendSession | undefined, failure = INTERRUPT): void {
    if (session?.wait === undefined) return;
    session.wait.failure = failure;
    process.nextTick(this.onWake);
  }

  isWaiting(session: BackendSession): boolean {
    return session.wait?.failure === undefined && this.blockers(session, session.wait?.lock).length > 0;
  }

  /** Returns the rows of `pg_locks`. */
  rows(database: string): object[] {
    const rows = new Map<string, object>();
    for (const { pid, locks, wait } of this.sessions.values())
      for (const lock of wait === undefined ? locks : [...locks, wait.lock]) {
        const [classid, objid, objsubid] = lock.key.split(' ');
        const mode = lock.isShared ? 'ShareLock' : 'ExclusiveLock';
        const row = {
          locktype: 'advisory',
          database,
          classid,
          objid,
          objsubid,
          pid,
          mode,
          granted: lock !== wait?.lock,
        };
        rows.set(JSON.stringify(row), row);
      }
    return [...rows.values()];
  }

  private blockers(session: BackendSession, lock: AdvisoryLock | undefined): BackendSession[] {
    if (lock === undefined) return [];
    const conflicts = (held: AdvisoryLock): boolean => held.key === lock.key && !(held.isShared && lock.isShared);
    return [...this.sessions.values()].filter((other) => other !== session && other.locks.some(conflicts));
  }
}
