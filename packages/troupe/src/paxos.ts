export * from '@troupe/paxos/service';
