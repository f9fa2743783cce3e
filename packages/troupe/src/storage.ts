/** Durable logs and key-value stores on disk. */

export * from '@troupe/storage';
