export * from '@troupe/bundler';
