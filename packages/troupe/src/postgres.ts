export * from '@troupe/postgres';
