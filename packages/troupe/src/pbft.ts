export * from '@troupe/pbft/service';
