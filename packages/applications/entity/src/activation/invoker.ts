/** Calls the handlers of one node's entities. It times them out, reports those that are stuck, and traces them. */

import type { InterceptedMessage } from '@troupe/actors';
import type { BareKernel, Timer } from '@troupe/actors/host';
import { TimeSlice } from '@troupe/actors/internal';
import { hostWaitData } from '@troupe/service-kit/internal';
import type { EntityType } from '../definition/define-entity.ts';
import type { OutputGate } from '../delivery/output-gate.ts';
import type { Work } from '../delivery/work.ts';
import { entityError, moved, nameOf } from '../errors.ts';
import { type Answer, Outcome, type StuckHandler } from '../routing/protocol.ts';
import type { Activation } from './activation.ts';

/** A handler is logged as stuck after this many milliseconds, or after the system's `slowHandler` if that is longer. */
export const STUCK_AFTER = 10_000;

export interface Invocation {
  readonly work: Work;
  readonly gate: OutputGate<Activation>;
  readonly kind: string;
  run(): unknown;
  /** Returns a promise if something must be stored before `commit`. */
  prepare?(): Promise<void> | undefined;
  /** Applies the handler's changes and returns the reply. If it throws, the handler has failed. */
  commit(value: unknown): unknown;
  /** Called after the commit or the failure. Its result replaces the handler's. */
  finish?(answer: Answer): Answer;
}

/** A handler that is awaiting. */
export interface Running extends Pick<Invocation, 'work' | 'gate' | 'kind'> {
  readonly startedAt: number;
  readonly timer: Timer | undefined;
  readonly end: ((hasFailed: boolean, error: unknown) => void) | undefined;
}

export class Invoker {
  readonly slice: TimeSlice;
  private readonly kernel: BareKernel;
  /** Oldest first. */
  private readonly running = new Set<Running>();
  private readonly unreported = new Set<Running>();
  private reporter: Timer | undefined = undefined;
  /** How each definition appears to an interceptor, which expects an actor's type. */
  private readonly traced = new WeakMap<EntityType, { readonly kinds: string[]; readonly type: object }>();

  constructor(kernel: BareKernel) {
    this.kernel = kernel;
    this.slice = kernel.use(TimeSlice);
  }

  /** Whether a reliable message is being handled. No pending call shows that. */
  get isHandlingMessage(): boolean {
    return this.running.values().some(({ gate }) => gate.isMessage);
  }

  /** Runs a handler behind its gate, and gives its answer and sends to the activation. */
  invoke(invocation: Invocation): void {
    const { gate, kind } = invocation;
    const run = (): unknown => invocation.run();
    gate.handler = gate.activation.type.handlers.get(kind);
    gate.kind = gate.handler === undefined ? '' : kind;
    gate.cannotRetry = invocation.work.cannotRetry || gate.handler === undefined;
    const handling = this.kernel.current.interceptor?.begin(this.messageOf(invocation));
    let result: unknown;
    this.slice.beginCall(gate.activation.type.timeout);
    try {
      result = gate.run(handling === undefined ? run : () => handling.run(run));
    } catch (error) {
      return this.settle(invocation, true, error, handling?.end);
    }
    if (typeof (result as PromiseLike<unknown> | undefined)?.then === 'function')
      this.await(invocation, result, handling?.end);
    else this.succeed(invocation, result, handling?.end);
  }

  /** Gives up the awaiting handlers of an entity, and returns their calls. */
  abandon(activation: Activation): Work[] {
    return [...activation.awaiting].map((running) => {
      const reason = moved(activation);
      this.forget(running);
      this.slice.endCall(activation.type.timeout);
      running.gate.abandon(reason);
      running.end?.(true, reason);
      return running.work;
    });
  }

  stuck(longerThan: number): StuckHandler[] {
    const now = this.kernel.timers.now();
    const slow = [...this.running].filter(({ startedAt }) => now - startedAt >= longerThan);
    return slow.map(({ gate: { activation }, kind, startedAt }) => {
      return {
        type: activation.type.name,
        key: activation.key,
        kind,
        node: this.kernel.name,
        milliseconds: now - startedAt,
      };
    });
  }

  /** Commits a handler that has returned. Tells that are too large for the record are stored first. */
  private succeed(invocation: Invocation, value: unknown, end: Running['end']): void {
    const { gate } = invocation;
    if (gate.isHolding) gate.activation.contents.makeRoomForTells(gate);
    const preparing = gate.isHolding ? invocation.prepare?.() : undefined;
    if (!(gate.needsAttachment || preparing) || !gate.isHolding) return this.settle(invocation, false, value, end);
    gate.isHolding = false;
    this.await(
      invocation,
      Promise.all([preparing, gate.needsAttachment && gate.activation.contents.attachTells(gate)]).then(() => value),
      end,
    );
  }

  private await(invocation: Invocation, result: unknown, end: Running['end']): void {
    const { timers, current } = this.kernel;
    const { work, gate, kind } = invocation;
    const { activation } = gate;
    const { type, key } = activation;
    const resume = (hasFailed: boolean, value: unknown): void => {
      // A handler that has been abandoned was answered then.
      if (!this.forget(running)) return gate.end();
      if (hasFailed) this.settle(invocation, true, value, end);
      else this.succeed(invocation, value, end);
      activation.run();
    };
    const timeOut = (): void => {
      const message = `The handler '${kind}' of ${nameOf(type.name, key)} did not finish within ${type.timeout} ms, and its changes were discarded.`;
      const data = { type: type.name, key, kind, ...hostWaitData(gate.hostWaits > 0) };
      const error = entityError('TROUPE_ENTITY_HANDLER_TIMEOUT', message, data);
      gate.abandon(error);
      resume(true, error);
    };
    const timer =
      type.timeout === Infinity || !gate.isHolding
        ? undefined
        : timers.after(type.timeout, () => current.as(undefined, timeOut));
    const running: Running = { work, gate, kind, startedAt: timers.now(), timer, end };
    activation.awaiting.push(running);
    this.running.add(running);
    this.unreported.add(running);
    if (this.reporter === undefined) this.report();
    // The kernel calls `abort` when the caller times out or cancels.
    if (work.reply !== undefined) Object.assign(work.reply, { serving: gate });
    Promise.resolve(result).then(
      (value) => resume(false, value),
      (error) => resume(true, error),
    );
  }

  private forget(running: Running): boolean {
    if (!this.running.delete(running)) return false;
    const { awaiting } = running.gate.activation;
    awaiting.splice(awaiting.indexOf(running), 1);
    this.unreported.delete(running);
    this.kernel.timers.cancel(running.timer);
    if (running.work.reply !== undefined) Object.assign(running.work.reply, { serving: undefined });
    if (this.unreported.size === 0) {
      this.kernel.timers.cancel(this.reporter);
      this.reporter = undefined;
    }
    return true;
  }

  private settle(invocation: Invocation, hasFailed: boolean, value: unknown, end: Running['end']): void {
    const { work, gate } = invocation;
    gate.isHolding = false;
    this.slice.endCall(gate.activation.type.timeout);
    let answer: Answer;
    try {
      answer = hasFailed ? [Outcome.Error, value] : [Outcome.Value, invocation.commit(value)];
    } catch (error) {
      answer = [Outcome.Error, error];
    }
    const isCommitted = answer[0] === Outcome.Value;
    if (!isCommitted) gate.activation.contents.discardTells(gate);
    gate.hasFailed = !isCommitted;
    if (!gate.isAbandoned) gate.end();
    end?.(!isCommitted, answer[1]);
    gate.activation.output(work, invocation.finish?.(answer) ?? answer, isCommitted ? gate.sends : undefined);
  }

  /** Logs each stuck handler once, and waits for the next. */
  private report(): void {
    const { timers, options } = this.kernel;
    const limit = Math.max(STUCK_AFTER, options.slowHandler);
    this.reporter = undefined;
    for (const running of this.unreported) {
      const milliseconds = Math.round(timers.now() - running.startedAt);
      if (milliseconds < limit) {
        if (limit !== Infinity) this.reporter = timers.after(limit - milliseconds, () => this.report());
        return;
      }
      this.unreported.delete(running);
      running.gate.activation.log.warn({ kind: running.kind, milliseconds }, 'a handler of an entity has not finished');
    }
  }

  private messageOf({ work, gate, kind }: Invocation): InterceptedMessage {
    const { type, key } = gate.activation;
    let traced = this.traced.get(type);
    if (traced === undefined) {
      const kinds: string[] = [];
      traced = { kinds, type: { name: type.name, core: undefined, handlerName: (index: number) => kinds[index] } };
      this.traced.set(type, traced);
    }
    if (!traced.kinds.includes(kind)) traced.kinds.push(kind);
    const cell = { type: traced.type, kernel: this.kernel, toString: () => nameOf(type.name, key) } as never;
    return {
      cell,
      kind: traced.kinds.indexOf(kind),
      isAsk: !gate.isMessage && work.kind !== null,
      context: work.origin?.context,
    };
  }
}
