/**
 * Control messages between kernels: requests, which get a reply, and notifications. Unknown or malformed messages are
 * rejected and counted.
 */

import type { WorkOrder } from '../compute/work.ts';
import type { SentLetter } from '../dead-letters/dead-letter.ts';
import { actorError, nodeBusy } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import type { StopReason } from '../lifecycle/reason.ts';
import type { MailboxOptions } from '../mailbox/mailbox-policy.ts';
import type { Offers } from '../naming/receptionist.ts';
import type { KernelEvent } from '../observers/events.ts';
import { plainError } from '../plain-error.ts';
import type { ActorRef } from '../ref.ts';
import type { RestoreMessage, SnapshotMessage } from '../snapshot/snapshot-control.ts';
import type { ChildPolicy } from '../supervision/policy.ts';
import { isAnswerTo, wrongField } from './control-check.ts';
import { systemStopped } from './nodes.ts';
import { type Address, isCount } from './wire.ts';

/** An actor id in a message is the id under which the actor's own node exported it. */
export type ControlMessage =
  | {
      readonly op: 'spawn';
      readonly parent: number;
      readonly key: string;
      readonly url: string;
      readonly argument: unknown;
      readonly name: string | undefined;
      readonly mailbox: MailboxOptions | undefined;
      readonly policy: ChildPolicy;
      /** The receptionist key to register the actor for. */
      readonly offer: string | undefined;
      /** The id to reuse after the node restarted, or 0 for a new actor. */
      readonly id: number;
      /** The reason, if this is a restart. */
      readonly reason: StopReason | undefined;
    }
  | {
      readonly op: 'child-ended' | 'child-gone' | 'child-halt' | 'child-revive' | 'child-discard';
      readonly id: number;
      readonly reason: StopReason;
    }
  | { readonly op: 'child-forgo' | 'stop'; readonly id: number }
  | { readonly op: 'link' | 'unlink'; readonly from: ActorRef; readonly id: number }
  | { readonly op: 'exit'; readonly from: ActorRef; readonly id: number; readonly reason: StopReason }
  | { readonly op: 'monitor' | 'demonitor'; readonly watcher: number; readonly id: number }
  | { readonly op: 'down'; readonly watcher: number; readonly ref: ActorRef; readonly reason: StopReason }
  | { readonly op: 'ask-cancel'; readonly correlation: number }
  | { readonly op: 'describe-wait'; readonly id: number }
  | { readonly op: 'name-claim'; readonly name: string; readonly supervisor: number }
  | { readonly op: 'name-release'; readonly name: string; readonly claim: number }
  | { readonly op: 'name-find'; readonly name: string; readonly orAwaited?: boolean }
  | { readonly op: 'name-awaited'; readonly name: string; readonly ref: ActorRef; readonly isAwaited: boolean }
  | { readonly op: 'name-forgo'; readonly name: string; readonly ref: ActorRef }
  | { readonly op: 'name-bind'; readonly name: string; readonly ref: ActorRef; readonly claim: number }
  | { readonly op: 'offer' | 'withdraw'; readonly key: string; readonly ref: ActorRef }
  | { readonly op: 'find-offers' | 'watch-offers' | 'unwatch-offers'; readonly key: string }
  | { readonly op: 'offers'; readonly key: string; readonly offers: Offers }
  | { readonly op: 'publish'; readonly topic: string; readonly payload: unknown }
  | ({ readonly op: 'compute'; readonly id: number } & WorkOrder)
  | { readonly op: 'compute-cancel'; readonly id: number }
  | { readonly op: 'recovered' | 'answer-me' }
  /** The drain has timed out. The reply is sent when all actors have stopped. */
  | { readonly op: 'end-now' }
  | { readonly op: 'dead-letters'; readonly letters: readonly SentLetter[] }
  | { readonly op: 'event'; readonly event: KernelEvent }
  | { readonly op: 'room'; readonly id: number; readonly wait: number }
  | { readonly op: 'room-over'; readonly wait: number }
  | {
      readonly op: 'probe';
      readonly initiator: number;
      readonly node: number;
      /** The scan number on the initiator's node. */
      readonly look: number;
      /** The actor being waited for, or 0 for whichever actors block the lane from the sending node. */
      readonly id: number;
      /** The ask being waited for, or 0. */
      readonly correlation: number;
      readonly path: readonly string[];
      readonly hops: number;
      /** The first paused actor and the first blocked lane on the path, at which a deadlock can be broken. */
      readonly blocked: Address | undefined;
      readonly way: Address | undefined;
    }
  | { readonly op: 'let-go'; readonly id: number }
  | { readonly op: 'let-through'; readonly from: number }
  | { readonly op: 'stream-item'; readonly stream: number; readonly value: unknown }
  | { readonly op: 'stream-end'; readonly stream: number; readonly error: unknown }
  | { readonly op: 'stream-credit'; readonly stream: number; readonly credit: number }
  | { readonly op: 'stream-cancel'; readonly stream: number }
  | SnapshotMessage
  | RestoreMessage;

type Answer = { readonly op: 'answer'; readonly request: number; readonly value?: unknown; readonly error?: unknown };
export type Envelope = (ControlMessage & { readonly request?: number }) | Answer;

/** The handler for each message. For a request, its result is the reply. */
export type ControlHandlers = {
  readonly [Op in ControlMessage['op']]: (from: number, message: MessageOf<Op>) => unknown;
};
/** The type of the control message with a given `op`. */
export type MessageOf<Op extends ControlMessage['op'], M = ControlMessage> = M extends { readonly op: infer O }
  ? Op extends O
    ? M
    : never
  : never;

/** The most unanswered requests from one node, such as waits for capacity, name claims, stops and spawns. */
const REQUESTS_OPEN_MAX = 65_536;

interface Call {
  readonly node: number;
  readonly op: ControlMessage['op'];
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class Control {
  private readonly kernel: Kernel;
  private readonly handlers: ControlHandlers;
  private readonly calls = new Map<number, Call>();
  private requests = 0;
  /** By node: the number of its unanswered requests. */
  private readonly open: number[] = [];

  constructor(kernel: Kernel, handlers: ControlHandlers) {
    this.kernel = kernel;
    this.handlers = handlers;
  }

  /** Sends a request and resolves with whether it succeeds within the given time. */
  isAnswered(node: number, message: ControlMessage, within: Milliseconds): Promise<boolean> {
    const { timers } = this.kernel;
    return new Promise((resolve) => {
      const timer = timers.after(within, () => resolve(false));
      const settle = (isAnswered: boolean) => (): void => {
        timers.cancel(timer);
        resolve(isAnswered);
      };
      this.call(node, message).then(settle(true), settle(false));
    });
  }

  /** Sends a request to a node. @throws (rejects) TROUPE_NODE_DOWN if the node exits before it replies */
  call(node: number, message: ControlMessage): Promise<unknown> {
    if (node === this.kernel.index) return Promise.resolve().then(() => this.dispatch(node, message));
    const request = ++this.requests;
    return new Promise((resolve, reject) => {
      if (!this.kernel.isUp(node)) return reject(this.nodeDown(node));
      this.calls.set(request, { node, op: message.op, resolve, reject });
      try {
        this.kernel.departures.control(node, { ...message, request } as never);
      } catch (error) {
        this.calls.delete(request);
        reject(error);
      }
    });
  }

  receive(from: number, message: unknown): void {
    const envelope = message as Envelope;
    if (typeof envelope !== 'object' || envelope === null || typeof envelope.op !== 'string')
      return this.refuse(from, message);
    if (envelope.op === 'answer') return this.answered(from, envelope);
    const wrong = wrongField(envelope as never, from);
    const { request } = envelope;
    if (wrong !== undefined) {
      this.refuse(from, message, wrong);
      // Always reply to a request, even a malformed one.
      if (isCount(request)) this.fail(from, request, this.malformed(from, `a valid '${wrong}' in a request`));
      return;
    }
    const open = this.open[from] ?? 0;
    if (request !== undefined && open >= REQUESTS_OPEN_MAX) {
      const error = nodeBusy(
        this.kernel.name,
        `at most ${REQUESTS_OPEN_MAX} pending requests from ${this.kernel.nodeName(from)}`,
      );
      this.refuse(from, message, error);
      return this.fail(from, request, error);
    }
    let result: unknown;
    try {
      result = this.dispatch(from, envelope);
    } catch (error) {
      return this.failed(from, envelope, error);
    }
    if (request !== undefined) {
      const { nodes } = this.kernel;
      const life = nodes.life(from);
      this.open[from] = open + 1;
      Promise.resolve(result)
        .finally(() => {
          (this.open[from] as number)--;
        })
        // Do not reply to a node that has restarted, because it reuses request numbers.
        .then(
          (value) => life === nodes.life(from) && this.answer(from, { op: 'answer', request, value }),
          (error) => life === nodes.life(from) && this.fail(from, request, error),
        );
    } else if (typeof (result as PromiseLike<unknown> | undefined)?.then === 'function') {
      // Nothing awaits this promise, and its rejection must not crash the node.
      (result as PromiseLike<unknown>).then(undefined, (error) => this.failed(from, envelope, error));
    }
  }

  /**
   * Handles a request or reply that was queued for its lane and then could not be encoded. The requester gets the
   * error.
   */
  unsent(node: number, envelope: Envelope, refused: unknown): void {
    const { request } = envelope;
    if (request === undefined) return;
    if (envelope.op === 'answer') return this.fail(node, request, plainError(refused));
    this.calls.get(request)?.reject(refused);
    this.calls.delete(request);
  }

  nodeDown(node: number): Error {
    const { nodes } = this.kernel;
    if (nodes.isClosed) return systemStopped();
    const name = nodes.nameOf(node);
    const isGone = nodes.isGone(node);
    const reason = nodes.reason(node);
    const then = isGone
      ? 'It exceeded its restarts and restartPeriod limit, so it stays down.'
      : `It is restarting: await system.whenUp('${name}').`;
    const why = reason === undefined ? 'it has not started yet.' : `it exited (${reason}). ${then}`;
    return actorError('TROUPE_NODE_DOWN', `Node ${name} is down: ${why}`, {
      node: name,
      isGone,
      ...(reason === undefined ? {} : { reason }),
    });
  }

  onNodeDown(node: number): void {
    for (const [request, call] of this.calls) {
      if (call.node !== node) continue;
      this.calls.delete(request);
      call.reject(this.nodeDown(node));
    }
  }

  /** Rejects all pending requests when the system stops. */
  close(): void {
    for (const call of this.calls.values()) call.reject(systemStopped());
    this.calls.clear();
  }

  private dispatch(from: number, message: ControlMessage): unknown {
    return (this.handlers[message.op] as (from: number, message: ControlMessage) => unknown)(from, message);
  }

  /** Handles an error from a handler: replies with it to a request, or logs it for a notification. */
  private failed(from: number, envelope: ControlMessage & { readonly request?: number }, error: unknown): void {
    if (envelope.request === undefined) this.refuse(from, envelope, error);
    else this.fail(from, envelope.request, error);
  }

  private fail(to: number, request: number, error: unknown): void {
    this.answer(to, { op: 'answer', request, error: error ?? new Error('The request failed with null or undefined.') });
  }

  /** Sends a reply. If the value cannot be sent, replies with that error instead. Never throws. */
  private answer(to: number, answer: Answer): void {
    // Flush dead letters first, so that they are listed by the time the requester gets the reply.
    this.kernel.deadLetters.sendHome();
    try {
      this.kernel.departures.control(to, answer as never);
    } catch (error) {
      this.kernel.departures.control(to, { op: 'answer', request: answer.request, error: plainError(error) } as never);
    }
  }

  private answered(from: number, { request, value, error }: Answer): void {
    const call = this.calls.get(request);
    if (call === undefined || call.node !== from) return this.refuse(from, { op: 'answer' });
    this.calls.delete(request);
    if (error !== undefined) call.reject(error);
    else if (isAnswerTo(call.op, value, from)) call.resolve(value);
    else {
      this.refuse(from, { op: 'answer' }, call.op);
      call.reject(this.malformed(from, `a valid reply to '${call.op}'`));
    }
  }

  malformed(node: number, what: string): Error {
    const name = this.kernel.nodeName(node);
    return actorError(
      'TROUPE_CONTROL_MALFORMED',
      `Node ${this.kernel.name} received a malformed control message from ${name}: expected ${what}.`,
      {
        node: name,
      },
    );
  }

  private refuse(from: number, message: unknown, why?: unknown): void {
    const op = (message as { op?: unknown } | null)?.op;
    this.kernel.refusals.add('a control message', {
      from: this.kernel.nodeName(from),
      op: typeof op === 'string' ? op : typeof message,
      why,
    });
  }
}
