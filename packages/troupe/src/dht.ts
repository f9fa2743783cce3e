export * from '@troupe/services/dht';
