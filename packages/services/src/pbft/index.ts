export * from '@troupe/pbft';
