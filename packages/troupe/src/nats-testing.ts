export * from '@troupe/nats/testing';
