/**
 * The watchdog distinguishes calls by their async scope. An async function always has one, but a plain function that
 * returns a promise looks synchronous. It gets a scope for each call after its first promise. That scope names no
 * sender.
 */

import { type Cell, KIND_MASK } from '../cell/cell.ts';
import type { Context } from '../cell/context.ts';
import type { HandlerFunction } from '../definition/actor-type.ts';

/** Wraps a handler that has returned a promise, for all actors of its definition on this thread. */
export function scopeLaterCalls({ handlers, type, kernel }: Cell, kind: number): void {
  const index = kind & KIND_MASK;
  const handler = handlers[index] as HandlerFunction;
  if (index >= type.signals || handler.unwrapped !== undefined || handler.unscoped !== undefined) return;
  // The main node and simulated nodes have no watchdog.
  if (kernel.index !== 0 && kernel.host.turns.whenDrained !== undefined)
    (handlers as HandlerFunction[])[index] = scoped(handler);
}

function scoped(handler: HandlerFunction): HandlerFunction {
  const wrapper: HandlerFunction = (state, payload, ctx) =>
    inCallScope((ctx as Context).cell, () => handler(state, payload, ctx));
  return Object.assign(wrapper, { unscoped: handler });
}

export const inCallScope = <R>(cell: Cell, call: () => R): R => cell.kernel.host.scope.run({}, call);
