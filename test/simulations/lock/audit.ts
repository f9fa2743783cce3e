/** What the clients of one run have seen, for the properties. */

export const PROPERTIES = {
  exclusion: 'at most one client considers a lock held',
  notification: 'a running holder is notified before the next grant',
  tokens: 'each grant has a higher fencing token',
  fencing: 'the resource accepts writes in the order of the grants',
  loss: 'a lock is lost only when its lease ends',
  cleanup: 'every claim that a server may have is released',
} as const;

export const SITUATIONS = [
  'a Raft group grants a lock',
  'a single server grants a lock',
  'a quorum grants a lock',
  'a lock is held for longer than its TTL',
  'a holder loses its lock',
  'a paused holder is overtaken',
  'the guard rejects a stale token',
  'tryLock finds the lock taken',
  'a wait times out',
  'the backend is unavailable',
] as const;

export type BackendName = 'a Raft group' | 'a single server' | 'a quorum';

export interface LockObserved {
  backend: BackendName;
  /** The first violation of each property. */
  readonly violations: Map<string, string>;
  readonly reached: Set<(typeof SITUATIONS)[number]>;
  /** The number of clients that have not yet taken and released their last lock. */
  unfinished: number;
}
