export * from '@troupe/dht/service';
