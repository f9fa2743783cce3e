export * from '@troupe/web';
