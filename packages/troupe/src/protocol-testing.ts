/** Tools for testing protocol cores. */

export * from '@troupe/protocol/testing';
