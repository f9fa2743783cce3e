/**
 * The kernel's hook for tracing and metrics. A node's interceptor attaches a context to each tell and ask that the node
 * sends, and wraps each handler that the node runs. A node without an interceptor attaches no context, and ignores the
 * contexts that it receives.
 */

import { type Cell, KIND_MASK } from '../cell/cell.ts';
import type { HandlerFunction } from '../definition/actor-type.ts';
import type { Incarnation } from '../lifecycle/incarnation.ts';
import type { MessageContext } from '../nodes/wire.ts';
import { inCallScope } from './call-scope.ts';

/** A message whose handler is about to run. */
export interface InterceptedMessage {
  /** The receiving actor. */
  readonly cell: Cell;
  /** The index of the message kind in the actor's definition. */
  readonly kind: number;
  /** Whether a caller waits for the reply. */
  readonly isAsk: boolean;
  /** The context that the sender's interceptor attached, if any. */
  readonly context: MessageContext | undefined;
}

/** An interceptor's view of one handler call. */
export interface Handling {
  /** Calls the handler, usually inside an async context, and returns its result. */
  run<R>(handler: () => R): R;
  /**
   * Called when the handler has returned or thrown. For an async handler, it is called when the promise settles. For a
   * handler that returns `ctx.later`, it is called when the message is answered or its caller has left.
   */
  end(hasFailed: boolean, error: unknown): void;
}

/** Observes a node's messages. Install it with `kernel.current.interceptor`. Its methods must not throw. */
export interface Interceptor {
  /** Returns the context for a message that the running code sends. The object must not change afterwards. */
  capture(): MessageContext | undefined;
  /** Called before the handler of each tell and ask, but not before hooks and signals. */
  begin(message: InterceptedMessage): Handling | undefined;
  /** Runs a step of a stream, or work of `ctx.later`, in the context of the message that began it. */
  resume<R>(context: MessageContext, step: () => R): R;
}

/** Calls the handler of the incarnation's current message through the node's interceptor, and returns its result. */
export function intercept(ctx: Incarnation, kind: number, payload: unknown): unknown {
  const { cell, askRequest } = ctx;
  const interceptor = cell.kernel.current.interceptor as Interceptor;
  const index = kind & KIND_MASK;
  const handler = cell.handlers[index] as HandlerFunction;
  const context = (askRequest ?? ctx.held)?.context;
  const handling =
    index < cell.type.signals
      ? interceptor.begin({ cell, kind: index, isAsk: askRequest !== undefined, context })
      : undefined;
  if (handling === undefined) return handler(cell.state, payload, ctx);
  // `carry` starts from an empty async context, so the interceptor must enter its own context inside it.
  const { unwrapped, unscoped } = handler;
  const run = (): unknown => handling.run(() => (unwrapped ?? unscoped ?? handler)(cell.state, payload, ctx));
  return endAfter(handling, cell, () =>
    unwrapped !== undefined ? ctx.carry(run) : unscoped !== undefined ? inCallScope(cell, run) : run(),
  );
}

/** Calls a handler, and ends `handling` when it has finished. A call of `ctx.later` that it returns takes that over. */
export function endAfter(handling: Handling, cell: Cell, handler: () => unknown): unknown {
  const succeed = (result: unknown): void => {
    if (cell.cold?.later?.takeOver(result, handling) !== true) handling.end(false, undefined);
  };
  try {
    const result = handler();
    if (typeof result !== 'object' || typeof (result as PromiseLike<unknown> | null)?.then !== 'function') {
      succeed(result);
      return result;
    }
    // Call a foreign thenable only once. A query builder, for example, runs its query on each call.
    const promise = result instanceof Promise ? result : Promise.resolve(result);
    promise.then(succeed, (error) => handling.end(true, error));
    return promise;
  } catch (error) {
    handling.end(true, error);
    throw error;
  }
}
