export * from '@troupe/commit';
