/** @deprecated Import `@troupe/dht/service`. */
export * from '@troupe/dht/service';
