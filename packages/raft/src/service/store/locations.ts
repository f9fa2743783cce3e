/** The volumes of Raft members. */
import { Volumes } from '@troupe/service-kit';

export const volumes = new Volumes({
  missing: 'TROUPE_RAFT_STORE_MISSING',
  missingAdvice:
    'Bootstrap a new cluster once before starting it (npx troupe raft bootstrap). Add a new member with handle.join.',
  exists: 'TROUPE_RAFT_STORE_EXISTS',
  foreign: 'TROUPE_RAFT_FOREIGN_STORE',
  closed: 'TROUPE_RAFT_CLOSED',
  final: ['TROUPE_RAFT_OTHER_MACHINE', 'TROUPE_RAFT_STORE_DAMAGED'],
});
