export * from '@troupe/services/saga';
