export * from '@troupe/services/cache';
