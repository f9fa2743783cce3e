export * from '@troupe/saga';
