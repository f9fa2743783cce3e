export * from '@troupe/hash-ring';
