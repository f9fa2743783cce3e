export * from '@troupe/commit/transactions';
