export * from '@troupe/cli/live';
