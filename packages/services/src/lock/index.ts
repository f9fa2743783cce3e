export * from '@troupe/lock';
