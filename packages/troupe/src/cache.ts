export * from '@troupe/cache';
