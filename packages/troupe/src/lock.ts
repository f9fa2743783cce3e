export * from '@troupe/services/lock';
