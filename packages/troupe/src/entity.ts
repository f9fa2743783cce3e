export * from '@troupe/entity';
