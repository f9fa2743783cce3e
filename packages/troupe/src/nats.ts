export * from '@troupe/nats';
