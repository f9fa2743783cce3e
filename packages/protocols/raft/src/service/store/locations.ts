/** The volumes of Raft members. */
import { isTroupeError, type TroupeError } from '@troupe/protocol';
import { Volumes } from '@troupe/service-kit';

export const volumes = new Volumes({
  missing: 'TROUPE_RAFT_STORE_MISSING',
  missingAdvice: 'Bootstrap a new cluster once before starting it (storage.create, or npx troupe raft bootstrap).',
  lostAdvice:
    'To replace the member or add a new one, start with storage: { directory, join: true }, or start while another process calls handle.replaceMember.',
  exists: 'TROUPE_RAFT_STORE_EXISTS',
  foreign: 'TROUPE_RAFT_FOREIGN_STORE',
  closed: 'TROUPE_RAFT_CLOSED',
  final: ['TROUPE_RAFT_OTHER_MACHINE', 'TROUPE_RAFT_STORE_DAMAGED'],
});

const LOST: ReadonlySet<string> = new Set([
  'TROUPE_RAFT_STORE_MISSING',
  'TROUPE_RAFT_STORE_DAMAGED',
  'TROUPE_STORAGE_CORRUPT',
  'TROUPE_STORAGE_TRUNCATED',
]);

/** Whether an error means that a store is permanently lost, unlike a locked store or a full disk. */
export function isLost(error: unknown): error is TroupeError {
  return isTroupeError(error) && LOST.has(error.code);
}
