export * from '@troupe/services/membership';
