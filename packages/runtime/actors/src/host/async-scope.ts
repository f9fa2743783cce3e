/**
 * The `AsyncScope` of hosts that run on Node.js.
 *
 * The runtime handles messages from many callers in one turn, so it runs user code in an empty async context. Otherwise
 * a handler would see the `AsyncLocalStorage` stores of the caller that happened to start the turn.
 */

import { AsyncLocalStorage, AsyncResource, executionAsyncId } from 'node:async_hooks';
import { findFrames, SingleStoreFrame } from './context-frames.ts';
import type { AsyncScope } from './host.ts';
import { watchSegments } from './segments.ts';

/**
 * Creates a resource in which no `AsyncLocalStorage` has a store.
 *
 * A resource captures the context that creates it, and an application may import Troupe while it handles a request.
 * Node.js has no API that leaves all stores at once, so this function clears the captured ones. They are the
 * resource's only symbol properties that are objects.
 */
function emptyResource(): AsyncResource {
  const resource = new AsyncResource('Troupe', { requireManualDestroy: true });
  for (const key of Object.getOwnPropertySymbols(resource))
    if (typeof Reflect.get(resource, key) === 'object') Reflect.set(resource, key, undefined);
  return resource;
}

/** Whether `runInAsyncScope` undoes `enterWith` when it returns. It does not with `--no-async-context-frame`. */
function undoesEnterWith(): boolean {
  const resource = emptyResource();
  const probe = new AsyncLocalStorage<true>();
  resource.runInAsyncScope(() => probe.enterWith(true));
  const isUndone = resource.runInAsyncScope(() => probe.getStore()) === undefined;
  probe.disable();
  return isUndone;
}

const shared = emptyResource();
const hasFrames = undoesEnterWith();
/** Returns an empty resource. It is reused only if `enterWith` cannot leave a store in it. */
const empty = hasFrames ? () => shared : emptyResource;
const frames = hasFrames ? shared.runInAsyncScope(findFrames) : undefined;

/** The implementation of `AsyncScope.call`. */
export const callAndRestoreContext: AsyncScope['call'] =
  frames === undefined
    ? (body, first, second, third) =>
        new AsyncResource('Troupe', { requireManualDestroy: true }).runInAsyncScope(
          body,
          undefined,
          first,
          second,
          third,
        )
    : (body, first, second, third) => {
        const outer = frames.current();
        try {
          return body(first, second, third);
        } finally {
          frames.set(outer);
        }
      };

/** Creates an `AsyncScope` that is backed by `AsyncLocalStorage`. For use by hosts. */
export function asyncScope(): AsyncScope {
  const storage = new AsyncLocalStorage<object>();
  // `storage.run` copies the context twice: to enter it and to leave it. `enterWith` copies it once.
  const enter = <R>(value: object, body: () => R): R => {
    storage.enterWith(value);
    return body();
  };
  return {
    run<R>(value: object, body: () => R): R {
      if (frames === undefined) return empty().runInAsyncScope(enter<R>, undefined, value, body);
      const outer = frames.current();
      frames.set(new SingleStoreFrame(storage, value));
      try {
        return body();
      } finally {
        frames.set(outer);
      }
    },
    call: callAndRestoreContext,
    get: () => storage.getStore(),
    outside: (body) => empty().runInAsyncScope(body),
    // Entering the shared resource fires the `before` hook in the middle of the calling segment.
    watch: (begins, ran) => watchSegments(() => executionAsyncId() !== shared.asyncId() && begins(), ran),
  };
}
