export * from '@troupe/web/client';
