export * from '@troupe/raft/service';
