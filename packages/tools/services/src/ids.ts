/** @deprecated Import `@troupe/ids`. */
export * from '@troupe/ids';
