/** @deprecated Import `@troupe/entity`. */
export * from '@troupe/entity';
