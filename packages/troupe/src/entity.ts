export * from '@troupe/services/entity';
