export * from '@troupe/membership';
