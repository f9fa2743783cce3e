export * from '@troupe/services/raft';
