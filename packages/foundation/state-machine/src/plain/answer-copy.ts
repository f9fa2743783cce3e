import { copyValue } from '@troupe/protocol/internal';

/**
 * Returns a deep copy of a query's answer, which a command could otherwise change before it is sent. Values that are not
 * data, such as actor refs and functions, are left for the sender to handle.
 */
export const answerCopy: (answer: unknown) => unknown = copyValue;
