/** Types and combinators for protocol cores (sans-I/O state machines). */

export * from '@troupe/protocol';
