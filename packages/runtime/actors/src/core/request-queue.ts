/**
 * A FIFO queue for requests that wait while the link to a member is full. Beyond its limit, asks are rejected and tells
 * become dead letters.
 */

import type { Context } from '../api/context.ts';
import { Queue } from '../collections/queue.ts';
import type { DeadLetterReason } from '../dead-letters/dead-letter.ts';
import { Refusal } from '../errors.ts';
import { type DeferredReply, deferReply } from './deferred-reply.ts';

/** The most queued requests per member. */
export const WAITING_REQUESTS_MAX = 16_384;

interface Waiting<Request> {
  readonly reply: DeferredReply | undefined;
  readonly request: Request;
}

export class RequestQueue<Request> {
  /** The total number of requests that have been queued. */
  deferred = 0;
  private readonly ctx: Context;
  private readonly waiting: Queue<Waiting<Request>>;

  /** @param requests requests restored from a snapshot. No caller waits for their replies. */
  constructor(ctx: Context, requests: readonly Request[] = []) {
    this.ctx = ctx;
    this.waiting = Queue.from<Waiting<Request>>(requests.map((request) => ({ reply: undefined, request })));
  }

  get size(): number {
    return this.waiting.size;
  }

  /** The queued requests, oldest first, without those whose callers have given up. */
  get requests(): Request[] {
    return this.waiting.toArray().flatMap(({ reply, request }) => (reply?.settled === true ? [] : [request]));
  }

  /** Queues the current request. @throws TROUPE_REFUSED to an ask if the queue is full */
  add(request: Request): void {
    if (this.size < WAITING_REQUESTS_MAX) {
      this.deferred++;
      this.waiting.push({ reply: deferReply(this.ctx), request });
    } else {
      turnAway(
        this.ctx,
        'request',
        request,
        `The links to other members are full, and ${WAITING_REQUESTS_MAX} requests are already waiting. Try again later.`,
      );
    }
  }

  /** Removes and returns the oldest request whose caller has not given up. */
  take(): Waiting<Request> | undefined {
    while (this.waiting.size > 0) {
      const next = this.waiting.shift();
      if (next.reply?.settled !== true) return next;
    }
    return undefined;
  }

  /** Empties the queue when the incarnation ends. Asks are passed to `fail`, and tells become dead letters. */
  end(fail: (reply: DeferredReply) => void): void {
    while (this.waiting.size > 0) {
      const { reply, request } = this.waiting.shift();
      if (reply === undefined) giveUp(this.ctx, 'request', request, 'stopped');
      else fail(reply);
    }
  }
}

/** Rejects a message that exceeds a limit. A tell becomes a dead letter. @throws TROUPE_REFUSED to an ask */
export function turnAway(ctx: Context, kind: 'message' | 'request', payload: unknown, why: string): void {
  if (ctx.askRequest !== undefined) throw new Refusal(why);
  giveUp(ctx, kind, payload, 'overflow');
}

/** Turns a message to this member into a dead letter. */
export function giveUp(
  { cell }: Context,
  kind: 'message' | 'request',
  payload: unknown,
  reason: DeadLetterReason,
): void {
  cell.kernel.deadLetters.add(cell.ref, cell.type.interface.kinds.indexOf(kind), payload, reason);
}
