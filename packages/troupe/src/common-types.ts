/**
 * Loads the declarations of the entry points whose types appear in those of the services. With `declaration: true`, the
 * compiler can name an inferred type only through an entry point that it has loaded. This module exports nothing.
 */
export type {} from './index.ts';
export type {} from './protocol.ts';
export type {} from './raft.ts';
export type {} from './service.ts';
