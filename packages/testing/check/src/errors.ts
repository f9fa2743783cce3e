import type { ErrorCode } from '@troupe/protocol';

/** The error codes of this package, each with its meaning and remedy. */
export const CHECK_ERRORS = {
  TROUPE_HISTORY_MALFORMED:
    'A history cannot be parsed or serialized. The message gives the line (also in `data.line`) and what was expected there. Fix the line, or specify the format of the file.',
  TROUPE_HISTORY_EVENT:
    'An event contradicts earlier events: a process invoked an operation while another was in progress, completed an operation that it never invoked, or returned before it was invoked. Run one operation at a time per process, and record events in the order in which they happen.',
  TROUPE_MODEL_INVALID:
    'The value is not a model. Pass an object with a `name` string and the functions `init` and `step`.',
  TROUPE_MODEL_REFUSED:
    'The model does not support an operation in the history. Choose the model that matches the tested object, or fix how the operation is recorded.',
  TROUPE_MODEL_FAILED:
    'A model threw, mutated a state, or changed the state in an operation that it declares read-only. Fix the model. `data.operation` identifies the operation and `cause` holds any thrown error.',
  TROUPE_CHECK_UNDECIDED:
    'The history is too large to check in the available memory, so there is no verdict. Use fewer processes or concurrent operations, or spread them over more keys.',
  TROUPE_CHECK_OPTIONS: 'An option of a check is invalid. Correct the option that the message names.',
  TROUPE_ACCESS_UNKNOWN:
    'An operation is not a read or write of a single value. The causal and session checks support only those. Remove other operations, or check the history against a model.',
  TROUPE_WRITES_NOT_DISTINCT:
    'Two writes stored the same value in the same key, or a write stored the initial value, so the source of a read is ambiguous. Make the workload write distinct values, for example from a counter.',
  TROUPE_TRANSACTION_MALFORMED:
    'A transaction does not have the expected form. `data.position` is its zero-based index in the history. Fix the code that records the history.',
  TROUPE_APPENDS_NOT_DISTINCT:
    'The same element was appended to a key twice, so the source of a read is ambiguous. Make the workload append distinct elements, for example from a counter.',
} as const satisfies Readonly<Record<ErrorCode, string>>;
