/**
 * Observes segments of async functions (the code between two `await`s) with Node's async hooks.
 *
 * The `before` hook does not fire when a function resumes from an `await` that started before the hook was enabled, and
 * keeping the hook enabled would slow down every `await`. However, every segment ends by creating or settling a
 * promise, and Node does report that.
 */

import { createHook } from 'node:async_hooks';
import type { AsyncScope } from './host.ts';

/** The implementation of `AsyncScope.watch` for hosts that run on Node.js. */
export const watchSegments: AsyncScope['watch'] = (begins, ran) => {
  const hook = createHook({ before: begins, init: ran, promiseResolve: ran }).enable();
  return () => void hook.disable();
};
