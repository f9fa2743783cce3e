/** Carries the trace and the request context from a producer to the handler of its message. */

import type { Handling, MessageContext } from '@troupe/actors';
import type { BareKernel } from '@troupe/actors/host';
import { decodeOn, encodeValue } from '@troupe/entity/extension';
import type { Entry } from '../data/format.ts';
import type { Subscription } from './definitions.ts';

/** How each queue or subscription appears to an interceptor, which expects an actor. The key is its settings. */
const types = new WeakMap<object, object>();

/** Returns the encoded context of the running code, if the system is instrumented and there is one. */
export function captureContext(kernel: BareKernel): Uint8Array | undefined {
  const context = kernel.current.interceptor?.capture();
  return context && encodeValue('payload', context);
}

/** Starts the span and the timing of a handler, which are named `QUEUE.consume`. */
export function beginHandling(kernel: BareKernel, source: Subscription<unknown>, entry: Entry): Handling | undefined {
  const { interceptor } = kernel.current;
  if (interceptor === undefined) return undefined;
  const { name, settings } = source;
  if (!types.has(settings)) types.set(settings, { name, core: undefined, handlerName: () => 'consume' });
  const cell = { type: types.get(settings), kernel, toString: () => `${name} ${entry.id}` } as never;
  const context = entry.context instanceof Uint8Array ? decodeOn(kernel, 'queue', entry.context) : undefined;
  return interceptor.begin({ cell, kind: 0, isAsk: false, context: context as MessageContext | undefined });
}
