/**
 * The `info` records that the default logger also writes when no `logLevel` is set. A first start looks the same as a
 * wrong path or a missing mount, so a store is never created without a visible line.
 */
export const STORE_NOTICES = {
  created: 'created a new, empty store',
  restored: 'restored a store from a backup',
} as const;
