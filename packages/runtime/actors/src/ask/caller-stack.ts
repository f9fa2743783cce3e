/** Adds the caller's side of a failed ask to the error's stack, which otherwise shows only where the handler failed. */

import type { PendingAsk } from './pending-ask.ts';

/**
 * Longer stacks are not extended. An error object that is thrown repeatedly would otherwise gain a line for every
 * caller.
 */
const STACK_LENGTH_MAX = 16_384;

/**
 * Appends the message kind, target and caller to the error's stack. Other values are returned unchanged. Never throws.
 */
export function withCallerInStack(error: unknown, ask: PendingAsk): unknown {
  if (!(error instanceof Error)) return error;
  const caller = ask.caller === undefined ? `${ask.kernel.name}, outside actors` : ask.caller.toString();
  const note = `\n    in answer to '${ask.kindName}', asked of ${ask.target} by ${caller}`;
  try {
    const { stack } = error;
    // One error may reject a chain of asks. Add each line only once.
    if (typeof stack === 'string' && stack.length < STACK_LENGTH_MAX && !stack.includes(note))
      error.stack = stack + note;
  } catch {
    // A frozen error keeps its stack.
  }
  return error;
}
