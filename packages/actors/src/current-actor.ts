/**
 * Whose code is running: known by a plain variable while a handler runs synchronously (`Kernel.running`), and by the
 * host's async scope after an await. Work of an incarnation that has ended is nobody's, and is dropped.
 */

import type { Question } from './ask/question.ts';
import { Cell, Flag, type Origin } from './cell.ts';
import type { Context } from './context.ts';
import type { Kernel } from './kernel.ts';
import { type Incarnation, Run } from './lifecycle/incarnation.ts';
import type { ActorRef } from './ref.ts';
import { Stat } from './stats.ts';

export class CurrentActor {
  private readonly kernel: Kernel;
  /** By the errors of what incarnations have begun. */
  private readonly culprits = new WeakMap<object, Incarnation>();
  /** By errors that have failed what several had begun, as one that a module makes once: all of these. */
  private readonly accomplices = new WeakMap<object, WeakSet<Incarnation>>();

  constructor(kernel: Kernel) {
    this.kernel = kernel;
  }

  /** The actor whose code is running, if any. */
  cell(): Cell | undefined {
    return this.kernel.running ?? this.acrossAwait()?.cell;
  }

  /** The call whose code is running after an await. */
  run(): Run | undefined {
    const run = this.kernel.host.scope.get();
    return run instanceof Run && run.of.cell.kernel === this.kernel ? run : undefined;
  }

  /** Its incarnation. */
  carried(): Context | undefined {
    return this.run()?.of as Context | undefined;
  }

  /** The incarnation whose code is running, also what its handlers left running. */
  context(): Context | undefined {
    const { lifecycle, running } = this.kernel;
    return running === undefined ? this.carried() : lifecycle.contextOf(running);
  }

  /** The incarnation that sends after an await. What its handlers left running is nobody's, until it has ended. */
  acrossAwait(): Context | undefined {
    if (this.kernel.asyncHandlers === 0) return undefined;
    const run = this.run();
    return run?.of.revoked || run?.isAwaited ? (run.of as Context) : undefined;
  }

  /** The incarnation whose code this is, though none of its handlers awaits that. It asks in nobody's name, and waits all the same. */
  leftRunning(): Context | undefined {
    const run = this.run();
    return run === undefined || run.of.revoked || run.isAwaited ? undefined : (run.of as Context);
  }

  /** An actor has begun what fails with this. */
  blame(by: Incarnation, error: unknown): void {
    if (typeof error !== 'object' || error === null) return;
    const before = this.culprits.get(error);
    this.culprits.set(error, by);
    if (before === undefined || before === by) return;
    const all = this.accomplices.get(error);
    if (all === undefined) this.accomplices.set(error, new WeakSet([before, by]));
    else all.add(by);
  }

  /** Fails what an actor has begun, in its own scope: by that it is known where nobody awaits it. */
  reject(by: Incarnation, error: unknown, reject: (error: unknown) => void): void {
    this.blame(by, error);
    this.kernel.host.scope.run(new Run(by), () => reject(error));
  }

  /** What an actor has called for is refused. A call in a synchronous handler is in no async scope that would tell whose it was. */
  refuse(error: unknown, by: Incarnation | undefined = this.context()): Promise<never> {
    return new Promise((_, reject) => (by === undefined ? reject(error) : this.reject(by, error, reject)));
  }

  /**
   * Nobody awaits what has failed: the actor that began it fails for that, and not its node. @returns false where that was none
   */
  unawaited(error: unknown): boolean {
    const scope = this.run()?.of;
    const isOneOfMany = scope !== undefined && this.accomplices.get(error as object)?.has(scope) === true;
    // The scope may be that of whoever had the actor started, or what it asks answered.
    const by = isOneOfMany ? scope : (this.culprits.get(error as object) ?? scope);
    if (by === undefined) return false;
    const { cell } = by;
    if (by.revoked || (cell.flags & (Flag.Failed | Flag.Stopped)) !== 0)
      this.kernel.host.log.warn({ actor: `${cell}`, err: error }, 'what an ended incarnation had left running failed');
    else this.kernel.lifecycle.failed(cell, error, 'what it did not await');
    return true;
  }

  dropRevoked(by: Context, ref: ActorRef, kind: number, payload: unknown): void {
    const { stats, deadLetters, host } = this.kernel;
    (stats[Stat.Revoked] as number)++;
    deadLetters.add(ref, kind, payload, 'revoked', by.cell);
    if (by.hasSentLate) return;
    by.hasSentLate = true;
    const text =
      'what an ended incarnation had left running sends on, and is dropped: end it in hooks.stopped; who listens to what several actors share does so by AsyncResource.bind';
    host.log.warn({ actor: by.cell.toString(), to: ref.toString() }, text);
  }

  /** A listener of the program, which speaks for itself: not for the actor in whose turn it hears something. */
  outside<T>(listener: (told: T) => void): (told: T) => void {
    const { host } = this.kernel;
    return (told) => this.as(undefined, () => host.scope.outside(() => listener(told)));
  }

  /** Runs something in an actor's name, or in nobody's. */
  as<R, A>(cell: Cell | undefined, body: (argument: A) => R, argument?: A): R {
    const { kernel } = this;
    const { running, isStandingIn } = kernel;
    kernel.running = cell;
    // Hooks and timers answer nobody, even while another actor's question is being answered.
    kernel.isStandingIn = true;
    try {
      return body(argument as A);
    } finally {
      kernel.running = running;
      kernel.isStandingIn = isStandingIn;
    }
  }

  /** Who sent a message. */
  senderOf(origin: Origin, question: Question | undefined): ActorRef | undefined {
    const { refs } = this.kernel;
    if (question !== undefined) {
      const [asker] = question.chain;
      return question.local?.asker?.ref ?? (asker === undefined ? undefined : refs.stranger(asker[0], asker[1]));
    }
    if (typeof origin === 'number') return refs.stranger(Math.floor(origin / 2 ** 32), origin % 2 ** 32);
    return origin instanceof Cell ? origin.ref : undefined;
  }
}
