/** Builds protocols from tables of handlers and quorum calls. */

export * from '@troupe/compose/service';
