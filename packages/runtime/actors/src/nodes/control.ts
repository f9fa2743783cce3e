/**
 * Control messages between kernels: requests, which get a reply, and notifications. Unknown or malformed messages are
 * rejected and counted.
 */

import { assert } from '@troupe/protocol';
import { plainError } from '../diagnostics/plain-error.ts';
import { actorError, nodeBusy } from '../errors.ts';
import type { Milliseconds } from '../host/host.ts';
import type { Kernel } from '../kernel/kernel.ts';
import { type Check, type Fields, firstWrong } from './control-check.ts';
import type { ControlMessage, MessageOf } from './control-messages.ts';
import { REMOVED, systemStopped } from './nodes.ts';
import { isCount } from './wire.ts';

type Answer = { readonly op: 'answer'; readonly request: number; readonly value?: unknown; readonly error?: unknown };
export type Envelope = ((Message & { readonly request?: number }) | Answer) & { readonly undecodable?: unknown };

/** Any control message, of the kernel or of an extension. */
export interface Message {
  readonly op: string;
}

/** How one control message is validated, handled and sent. */
export interface MessageSpec<M> {
  /** The validated fields. Other fields may have any value. */
  readonly fields: Fields;
  /** Handles the message. For a request, its result is the reply. */
  handle(from: number, message: M): unknown;
  /** Handles a copy that was sent with `sendInOrder`. Without it, such a copy is rejected. */
  handleInOrder?(from: number, message: M): void;
  /** Handles a notification in which a class's `decode` function has thrown. Without it, the message is only counted. */
  onUndecodable?(from: number, message: M, error: unknown): void;
  /**
   * Returns whether this notification takes the data lane, where it keeps its position among the sender's tells and
   * asks. `handle` receives it from either lane.
   */
  isOrdered?(to: number, message: M): boolean;
  /** Validates the reply. */
  readonly reply?: Check;
  /** The frame kind, which selects the limit in `Backlog`: `NEWS`, `ITEM` or `TIE`. */
  readonly kind?: number;
  /** Whether the sender handles TROUPE_NODE_BUSY. If not, a notification for a full backlog is dropped and counted. */
  readonly throwsIfBusy?: boolean;
  /** Returns the message to send instead, if this one was queued and then could not be encoded. */
  replace?(to: number, message: M, refused: unknown): Message;
}

/** A spec for each message in the union M. */
export type MessageSpecs<M extends Message> = { readonly [Op in M['op']]: MessageSpec<MessageOf<Op, M>> };

/** Sends the messages that an extension has registered. */
export interface Channel<M extends Message> {
  /** Sends a notification. @throws TROUPE_NODE_BUSY if the spec has `throwsIfBusy` */
  send(node: number, message: M): void;
  /** Sends a notification on the data lane, behind all earlier tells and asks. @throws TROUPE_NODE_BUSY */
  sendInOrder(node: number, message: M): void;
  /** Sends a request. @throws (rejects) TROUPE_NODE_DOWN if the node exits before it replies */
  call(node: number, message: M): Promise<unknown>;
}

/** The most unanswered requests from one node, such as waits for capacity, name claims, stops and spawns. */
const REQUESTS_OPEN_MAX = 65_536;

interface Call {
  readonly node: number;
  readonly op: string;
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class Control {
  private readonly kernel: Kernel;
  private readonly specs = new Map<string, MessageSpec<Message>>();
  private readonly calls = new Map<number, Call>();
  private requests = 0;
  /** By node: the number of its unanswered requests. */
  private readonly open: number[] = [];

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** Adds control messages to those that this node accepts, and returns the means to send them. */
  register<M extends Message>(specs: MessageSpecs<M>): Channel<M> {
    for (const [op, spec] of Object.entries(specs)) {
      assert(!this.specs.has(op), 'a control message is registered once', { op });
      this.specs.set(op, spec as MessageSpec<Message>);
    }
    return this.channel();
  }

  /** Returns the means to send messages that the receiving node has registered. */
  channel<M extends Message>(): Channel<M> {
    const { kernel } = this;
    return {
      send: (node, message) => kernel.departures.control(node, message as never),
      sendInOrder: (node, message) => kernel.departures.inOrder(node, message),
      call: (node, message) => this.call(node, message as never),
    };
  }

  specOf(op: string): MessageSpec<Message> | undefined {
    return this.specs.get(op);
  }

  /** Returns the name of the first invalid field, `op` for an unknown message, or undefined if the message is valid. */
  wrongField(message: Readonly<Record<string, unknown>>, from: number): string | undefined {
    const { op, request } = message;
    const spec = this.specs.get(op as string);
    if (spec === undefined) return 'op';
    if (request !== undefined && !isCount(request)) return 'request';
    return firstWrong(message, spec.fields, from);
  }

  /** Handles a message that arrived on the data lane. */
  receiveInOrder(from: number, message: unknown): void {
    const isValid = typeof message === 'object' && message !== null && !this.wrongField(message as never, from);
    const spec = isValid ? this.specs.get((message as Message).op) : undefined;
    const handle = spec?.handleInOrder ?? (spec?.isOrdered && spec.handle);
    if (handle === undefined) return this.reject(from, message, 'a tell to the node that is not a marker');
    if (this.failIfUndecodable(from, message as Message)) return;
    try {
      handle(from, message as Message);
    } catch (error) {
      this.reject(from, message, error);
    }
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
      return this.reject(from, message);
    if (envelope.op === 'answer') return this.answered(from, envelope as Answer);
    const wrong = this.wrongField(envelope as never, from);
    const { request } = envelope;
    if (wrong !== undefined) {
      this.reject(from, message, wrong);
      // Always reply to a request, even a malformed one.
      if (isCount(request)) this.fail(from, request, this.malformed(from, `a valid '${wrong}' in a request`));
      return;
    }
    if (this.failIfUndecodable(from, envelope)) return;
    const open = this.open[from] ?? 0;
    if (request !== undefined && open >= REQUESTS_OPEN_MAX) {
      const error = nodeBusy(
        this.kernel.name,
        `at most ${REQUESTS_OPEN_MAX} pending requests from ${this.kernel.nodeName(from)}`,
      );
      this.reject(from, message, error);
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
      // Do not reply to a node that has restarted, because it reuses request numbers.
      const isWaiting = (): boolean => {
        (this.open[from] as number)--;
        return life === nodes.life(from);
      };
      Promise.resolve(result).then(
        (value) => isWaiting() && this.answer(from, { op: 'answer', request, value }),
        (error) => isWaiting() && this.fail(from, request, error),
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

  /** @param details Added to the data unless the node was removed. */
  nodeDown(node: number, details?: { readonly wasInFlight: true }): Error {
    const { nodes } = this.kernel;
    if (nodes.isClosed) return systemStopped(details?.wasInFlight);
    const name = nodes.nameOf(node);
    if (node === nodes.leaving || nodes.wasRemoved(node))
      return actorError('TROUPE_NODE_DOWN', `Node ${name} was removed, or is being removed, by system.removeNode.`, {
        node: name,
        isGone: true,
        reason: REMOVED,
      });
    const isGone = nodes.isGone(node);
    const reason = nodes.reason(node);
    if (nodes.isRemote(node)) {
      const advice = isGone ? 'Find the actor again with the receptionist.' : 'Its refs work again when it reconnects.';
      return actorError('TROUPE_NODE_DOWN', `Node ${name} is down: ${reason}. ${advice}`, {
        node: name,
        isGone,
        reason,
        ...details,
      });
    }
    const then = isGone
      ? 'It exceeded its restarts and restartPeriod limit, so it stays down.'
      : `It is restarting: await system.whenUp('${name}').`;
    const why = reason === undefined ? 'it has not started yet.' : `it exited (${reason}). ${then}`;
    return actorError('TROUPE_NODE_DOWN', `Node ${name} is down: ${why}`, {
      node: name,
      isGone,
      ...(reason === undefined ? {} : { reason }),
      ...details,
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

  /** See `salvagedControl`. */
  private failIfUndecodable(from: number, envelope: Envelope): boolean {
    const { op, undecodable } = envelope;
    if (undecodable === undefined) return false;
    this.failed(from, envelope, undecodable);
    this.specs.get(op)?.onUndecodable?.(from, envelope, undecodable);
    return true;
  }

  private dispatch(from: number, message: Message): unknown {
    return (this.specs.get(message.op) as MessageSpec<Message>).handle(from, message);
  }

  /** Handles an error from a handler: replies with it to a request, or logs it for a notification. */
  private failed(from: number, envelope: Envelope, error: unknown): void {
    if (envelope.request === undefined) this.reject(from, envelope, error);
    else this.fail(from, envelope.request, error);
  }

  private fail(to: number, request: number, error: unknown): void {
    this.answer(to, { op: 'answer', request, error: error ?? new Error('The request failed with null or undefined.') });
  }

  /** Sends a reply. If the value cannot be sent, replies with that error instead. Never throws. */
  private answer(to: number, answer: Answer): void {
    // Flush dead letters first, so that they are listed by the time the requester gets the reply.
    this.kernel.deadLetters.sendToMain();
    try {
      this.kernel.departures.control(to, answer as never);
    } catch (error) {
      this.kernel.departures.control(to, { op: 'answer', request: answer.request, error: plainError(error) } as never);
    }
  }

  private answered(from: number, { request, value, error, undecodable }: Answer & Envelope): void {
    const call = this.calls.get(request);
    if (call === undefined || call.node !== from) return this.reject(from, { op: 'answer' });
    this.calls.delete(request);
    if (error !== undefined || undecodable !== undefined) call.reject(undecodable ?? error);
    else if (this.specs.get(call.op)?.reply?.(value, from) ?? true) call.resolve(value);
    else {
      this.reject(from, { op: 'answer' }, call.op);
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

  private reject(from: number, message: unknown, why?: unknown): void {
    const op = (message as { op?: unknown } | null)?.op;
    this.kernel.refusals.add('a control message', {
      from: this.kernel.nodeName(from),
      op: typeof op === 'string' ? op : typeof message,
      why,
    });
  }
}
