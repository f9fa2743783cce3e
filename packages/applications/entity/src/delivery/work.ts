/** The calls and internal jobs that wait for their turn on an entity. */

import type { MessageContext } from '@troupe/actors';
import type { DeferredReply } from '@troupe/actors/host';
import type { Reminder } from '../data/record.ts';
import type { Answer, Origin } from '../routing/protocol.ts';

export interface Work {
  /** The handler, or null for a command or a job. */
  readonly kind: string | null;
  readonly payload: unknown;
  readonly requestId: string | undefined;
  readonly origin: Origin | undefined;
  /** Whether a failure could lose a plain tell. */
  readonly cannotRetry: boolean;
  readonly reply: DeferredReply | undefined;
  /** What a job does when it is its turn. */
  readonly run: ((work: Work) => void) | undefined;
  /** Whether the caller has stopped waiting. */
  isCancelled(): boolean;
  readonly answer: (answer: Answer) => void;
}

/** Code that may change the entity. */
export interface Step<Context> {
  readonly kind: string;
  /** The digest of the payload, for a call with a `requestId`. */
  readonly digest?: number | undefined;
  /** Whether it handles a reliable message, which no caller waits for. */
  readonly isMessage?: boolean;
  /** The reminder that fires, and the reminders that remain if it succeeds. */
  readonly reminder?: Reminder;
  readonly reminders?: readonly Reminder[];
  run(state: unknown, ctx: Context): unknown;
  /**
   * Called after the commit or the rollback, in the same save. Its result replaces the handler's.
   *
   * @param isBlameless Whether the code failed because Troupe or its store did.
   */
  finish?(answer: Answer, isBlameless: boolean): Answer;
}

/** A call whose handler has finished, and which waits for the save. */
export interface Output {
  readonly work: Work;
  readonly answer: Answer;
  readonly sends: readonly (() => void)[];
}

const ignore = (): void => {};
const never = (): boolean => false;

/** Returns work that has no caller. */
export function job(run: Work['run'], answer: Work['answer'] = ignore, context?: MessageContext): Work {
  const origin = context && { chain: undefined, context };
  return {
    kind: null,
    payload: undefined,
    requestId: undefined,
    origin,
    cannotRetry: false,
    reply: undefined,
    run,
    isCancelled: never,
    answer,
  };
}

/** A first-in, first-out queue. `next` is in reverse order, and `later` follows it. */
export class Fifo<T> {
  private next: T[] = [];
  private later: T[] = [];

  push(item: T): void {
    this.later.push(item);
  }

  unshift(item: T): void {
    this.next.push(item);
  }

  shift(): T | undefined {
    if (this.next.length === 0) [this.next, this.later] = [this.later.reverse(), this.next];
    return this.next.pop();
  }

  toArray(): T[] {
    return [...this.next.toReversed(), ...this.later];
  }
}
