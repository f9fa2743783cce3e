export * from '@troupe/services/pbft';
