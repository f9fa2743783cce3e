export * from '@troupe/services/paxos';
