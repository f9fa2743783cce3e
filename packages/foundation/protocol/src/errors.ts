import type { ErrorCode } from './error.ts';

/** The error codes of `@troupe/protocol`, each with its meaning and remedy. */
export const PROTOCOL_ERRORS = {
  TROUPE_INVARIANT:
    'A protocol invariant was violated, because of a bug in the core or state restored from elsewhere. The node stops. Keep its history and replay it to find the cause.',
  TROUPE_CORE_OPTIONS: 'A core or an operator received an invalid option. Correct the option that the message names.',
  TROUPE_CORE_FAILED:
    'An event was delivered to a core whose earlier step threw. The original error is in `cause`. Create a new driver from the durable records.',
  TROUPE_CORE_DRIVER:
    'A host violated the driver contract, for example by delivering an event during a step or acknowledging persists out of order. Fix the host.',
  TROUPE_CORE_OVERLOADED:
    'More than `WAITING_SENDS_MAX` sends are waiting for a persist, so the node stops to bound its memory. Check whether the disk is slow or stalled.',
  TROUPE_CORE_NOT_CONFORMING:
    '`checkCore` found that a core is nondeterministic, mutates shared data, depends on the order of node ids or replies twice. The message names the rule and the event.',
  TROUPE_NOT_PLAIN_DATA:
    'A value that must be plain data contains a function, a symbol, an instance of an unregistered class or a cycle. Replace the part at `data.path` with plain data.',
  TROUPE_CLASS_INVALID:
    'An argument of `registerClass` is invalid, or a different class is already registered under the name. The message says which.',
  TROUPE_CLASS_UNKNOWN:
    'A received value is an instance of a class that this thread has not registered. Call `registerClass` at the top level of a module that the receiver imports.',
} as const satisfies Readonly<Record<ErrorCode, string>>;
