export * from '@troupe/durable';
