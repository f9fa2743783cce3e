export * from '@troupe/dht';
