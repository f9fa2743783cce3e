export * from '@troupe/paxos';
