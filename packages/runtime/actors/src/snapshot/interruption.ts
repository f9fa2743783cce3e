/** The argument of a definition's `resume` function. */

import type { AnyRef } from '../send/ref.ts';
import type { Body } from './restore-plan.ts';
import type { MessageSnapshot, SignalSnapshot } from './system-snapshot.ts';

/**
 * Describes the handler that was suspended when a snapshot was taken. It is passed to the definition's `resume` after a
 * restore.
 */
export interface Interruption {
  /**
   * The kind of the message being handled, or the name of the hook or signal, such as `started`. No caller waits for
   * its reply any more.
   */
  readonly kind: string;
  /** The payload of that message. */
  readonly payload: unknown;
  /** The asks that the actor was waiting for, in the order it made them. */
  readonly asks: readonly InterruptedAsk[];
}

/** An ask that was pending when a snapshot was taken. */
export interface InterruptedAsk {
  /** The actor that was asked. */
  readonly target: AnyRef;
  /** The message kind of the ask. */
  readonly kind: string;
  /**
   * - `not begun`: its handler had not started. The ask was withdrawn, and it is safe to ask again.
   * - `begun`: its handler was running, had finished or had failed. The reply is lost.
   * - `answered`: the reply was in flight, and is in `answer`.
   */
  readonly progress: 'answered' | 'begun' | 'not begun';
  /** The reply, if `progress` is `answered`. */
  readonly answer: unknown;
}

/** If `resume` itself was interrupted, it receives the original interruption again, with its own asks appended. */
export function interruptionOf({ serving, asks }: NonNullable<Body['interrupted']>): Interruption {
  const own = asks as unknown as readonly InterruptedAsk[];
  if (isSignal(serving) && serving.signal === 'resume') {
    const before = serving.payload as Interruption;
    return { ...before, asks: [...before.asks, ...own] };
  }
  return { kind: isSignal(serving) ? serving.signal : serving.kind, payload: serving.payload, asks: own };
}

const isSignal = (serving: MessageSnapshot | SignalSnapshot): serving is SignalSnapshot => 'signal' in serving;
