/**
 * Keeps the unhandled rejections of durable code from ending its thread, and with it all other runs.
 *
 * Node.js reports a rejection through `process.emit`, in the promise's async context. A listener would not do: it would
 * turn off the default for the application's other promises, and the application's own listener may exit.
 */

import { AsyncLocalStorage } from 'node:async_hooks';

/** The durable code that an async context belongs to. */
export interface RejectionOwner {
  onUnhandled(reason: unknown, promise: object): void;
  /** Called when such a promise gets a handler after all. */
  onHandled?(promise: object): void;
}

const owners = new AsyncLocalStorage<RejectionOwner>();
const contained = new WeakMap<object, RejectionOwner>();
let installed: unknown;

/** Calls `code`, and reports the unhandled rejections of all that it starts to `owner` instead of the process. */
export function containRejections<R>(owner: RejectionOwner, code: () => R): R {
  // Libraries such as signal-exit put back the `emit` that they found when they were loaded.
  if (process.emit !== installed) install();
  return owners.run(owner, code);
}

/** Returns the owner of the calling code. */
export const rejectionOwner = (): RejectionOwner | undefined => owners.getStore();

function install(): void {
  const original = process.emit;
  function emit(this: unknown, event: string, ...values: object[]): boolean {
    if (event === 'rejectionHandled' && contained.has(values[0] as object)) {
      contained.get(values[0] as object)?.onHandled?.(values[0] as object);
      return true;
    }
    const owner = event === 'unhandledRejection' && values[1] instanceof Promise ? owners.getStore() : undefined;
    if (owner === undefined) return Reflect.apply(original, this, [event, ...values]);
    contained.set(values[1] as object, owner);
    owner.onUnhandled(values[0], values[1] as object);
    return true;
  }
  installed = process.emit = emit as typeof process.emit;
}
