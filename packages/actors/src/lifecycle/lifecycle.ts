/** How actors start, fail, restart and stop. One incarnation after another in the same cell, so that refs and mailbox survive. */

import { type ActorType, Signal } from '../actor-type.ts';
import { cellClass } from '../causal/stamped-cell.ts';
import { Cell, Flag } from '../cell.ts';
import { Chain } from '../chain.ts';
import { Context } from '../context.ts';
import { actorError } from '../errors.ts';
import type { Milliseconds } from '../host.ts';
import type { Kernel } from '../kernel.ts';
import type { MailboxPolicy } from '../mailbox/mailbox-policy.ts';
import { unstashAll } from '../mailbox/stash.ts';
import { plainError } from '../plain-error.ts';
import type { ActorRef } from '../ref.ts';
import { Stat } from '../stats.ts';
import type { Failure, Parent } from '../supervision/family.ts';
import type { ChildPolicy } from '../supervision/policy.ts';
import { RemoteParent } from '../supervision/remote-child.ts';
import { mustRestart } from '../supervision/supervisor-core.ts';
import { Ending, endOf, isPlain } from './ending.ts';
import { KILLED, NORMAL, SHUTDOWN, type StopReason } from './reason.ts';

export interface StartSpec {
  readonly type: ActorType;
  /** Checked and copied already. */
  readonly argument: unknown;
  readonly name: string | undefined;
  readonly mailbox: MailboxPolicy;
  readonly policy: ChildPolicy;
  /** The id that it had before its node was restarted; 0: none. */
  readonly id: number;
  /** Why it is started again, where its node was restarted. */
  readonly reason: StopReason | undefined;
}

/** Characters of a failure that is told to who waits for the next start. */
const FAILURE_LENGTH_MAX = 500;

export class Lifecycle {
  /** Of each wait for an end that has its time, here or on another node: measures that anew. */
  readonly limits = new Set<() => void>();
  private readonly kernel: Kernel;
  private readonly ending: Ending;
  private serial: number;

  constructor(kernel: Kernel, firstSerial: number) {
    this.kernel = kernel;
    this.serial = firstSerial - 1;
    this.ending = new Ending(kernel, this.limits);
  }

  /** All actors of this node are to have ended within that time, also those that are being stopped already. */
  endWithin(time: Milliseconds): void {
    const { kernel } = this;
    kernel.endsBy = Math.min(kernel.endsBy, kernel.timers.now() + time);
    for (const measure of this.limits) measure();
  }

  /** That of a drain: nothing is waited for any more. */
  get isTimeOver(): boolean {
    return this.kernel.timers.now() >= this.kernel.endsBy;
  }

  /** Those whose supervisors, on other nodes, have not stopped them: these have ended, or hang, or were not waited for any longer. */
  async stopGuests(): Promise<void> {
    const guests = this.kernel.guests.toArray() as Cell[];
    await Promise.all(guests.toReversed().map((guest) => this.stop(guest)));
  }

  /** Makes and starts an actor on this node. @throws TROUPE_INIT_FAILED */
  start(parent: Parent, spec: StartSpec): Cell {
    const { kernel } = this;
    const serial = spec.id === 0 ? this.nextSerial() : spec.id;
    const cell = new (cellClass(kernel))(
      kernel,
      spec.type,
      spec.argument,
      spec.name,
      spec.mailbox,
      spec.policy,
      serial,
    );
    // One that is started again with its node: what it tells is from whom others know. It is found by that once it has started.
    cell.ref.id = spec.id;
    try {
      this.init(cell);
    } catch (error) {
      cell.flags |= Flag.Stopped;
      // Whom it has told something may know it by that; an id of before is that of the next try.
      if (spec.id === 0) kernel.refs.forget(cell);
      throw error;
    }
    cell.parent = parent;
    if (parent instanceof Cell) (parent.extra.children ??= new Chain()).add(cell);
    else kernel.guests.add(cell);
    (kernel.stats[Stat.Spawned] as number)++;
    if (!kernel.observers.isEmpty) kernel.observers.tell({ type: 'started', actor: cell.ref });
    this.announceStart(cell, spec.reason);
    return cell;
  }

  /** Numbers up to this one were given to actors of an earlier system. */
  skipTo(serial: number): void {
    this.serial = Math.max(this.serial, serial);
  }

  /** Its incarnation, made when it is first needed. */
  contextOf(cell: Cell): Context {
    return (cell.ctx ??= new Context(cell));
  }

  get lastSerial(): number {
    return this.serial;
  }

  nextSerial(): number {
    return ++this.serial;
  }

  /** A handler, a hook or a supervisor's intensity has failed this actor. */
  failed(cell: Cell, error: unknown, where: string): void {
    // Already on its way out: it ends as it was told to.
    if ((cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    this.tellFailure(cell.ref, error, where);
    cell.extra.failure = plainError(error).message.slice(0, FAILURE_LENGTH_MAX);
    this.endItself(cell, { kind: 'error', error });
  }

  tellFailure(actor: ActorRef, error: unknown, where: string): void {
    const { kernel } = this;
    (kernel.stats[Stat.Failed] as number)++;
    kernel.host.log.error({ actor: actor.toString(), in: where, err: error }, 'an actor failed');
    kernel.observers.tell({ type: 'failed', actor, error, in: where });
  }

  /**
   * What was thrown while the actor was served, and by none of its handlers: it fails for it, or where its end is what threw
   * ends by force. Never throws: its node goes on.
   */
  broken(cell: Cell, error: unknown): void {
    try {
      if ((cell.flags & (Flag.Failed | Flag.Stopped)) === 0) return this.failed(cell, error, 'runtime');
    } catch {
      // It could not even fail; the first error says more.
    }
    this.kernel.host.log.fatal(
      { actor: cell.toString(), err: error },
      'an actor could not end in order, and was ended',
    );
    try {
      this.ending.finish(cell, { kind: 'error', error });
    } catch {
      // It is marked as stopped first of all.
    }
  }

  /** Stops for good, by order: no supervisor is asked. */
  stop(cell: Cell): Promise<void> {
    return new Promise((resolve) => this.discard(cell, SHUTDOWN, resolve));
  }

  /** The actor ends by its own wish, or with those that it is tied to: its supervisor says whether it is restarted. */
  stopItself(cell: Cell, reason: StopReason): void {
    if ((cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    if (cell.isBusy && reason === NORMAL) cell.flags |= Flag.Leaving;
    else this.endItself(cell, reason);
  }

  /** The handler in which the actor stopped itself has ended. */
  leave(cell: Cell): void {
    cell.flags &= ~Flag.Leaving;
    if ((cell.flags & (Flag.Failed | Flag.Stopped)) !== 0) return;
    const isForgotten = cell.parent instanceof Cell && !cell.policy.significant && !mustRestart(cell.policy, NORMAL);
    if (isForgotten && isPlain(cell)) this.ending.finishPlain(cell, NORMAL);
    else this.endItself(cell, NORMAL);
  }

  /** @see Child.halt */
  halt(cell: Cell, reason: StopReason, done: () => void): void {
    if ((cell.flags & Flag.Stopped) !== 0) return done();
    if ((cell.flags & Flag.Failed) !== 0) {
      // Ended by itself, or still ending: in either case nothing of it runs any more once its children are gone.
      if (cell.more?.ending === undefined) return done();
      cell.more.ending.push(done);
      return;
    }
    if (isKilled(cell)) this.contextOf(cell).killed = true;
    this.ending.end(cell, reason, done);
  }

  /** @see Child.discard */
  discard(cell: Cell, reason: StopReason, done: () => void): void {
    if ((cell.flags & Flag.Stopped) !== 0) return done();
    if (isPlain(cell)) {
      this.ending.finishPlain(cell, isKilled(cell) ? KILLED : reason);
      return done();
    }
    const more = cell.extra;
    more.isDiscarded = true;
    (more.ends ??= new Set()).add(done);
    const finish = (): void => this.ending.finish(cell, endOf(cell, reason));
    // First of all who wait for this end: others would start the next incarnation.
    if (more.ending !== undefined) more.ending.unshift(finish);
    else this.halt(cell, reason, finish);
  }

  /** @see Child.revive */
  revive(cell: Cell, reason: StopReason, done: (failure?: Failure) => void): void {
    if ((cell.flags & Flag.Failed) === 0) return done();
    cell.recordWhole();
    const { kernel } = this;
    cell.handlers = cell.type.handlers;
    if (cell.more !== undefined) {
      cell.more.behaviour = undefined;
      cell.more.failure = undefined;
      // A supervisor that starts again counts restarts from none, as a new one does.
      cell.more.supervisor = undefined;
    }
    cell.ctx = undefined;
    kernel.probes.forget(cell);
    try {
      // It may have failed in the scope of what it had left running: all that `init` set going would be dropped as that one's.
      kernel.host.scope.outside(() => this.init(cell));
    } catch (error) {
      return done({ error });
    }
    cell.flags &= ~Flag.Failed;
    (kernel.stats[Stat.Restarted] as number)++;
    kernel.observers.tell({ type: 'restarted', actor: cell.ref, reason });
    this.announceStart(cell, reason);
    unstashAll(cell);
    cell.wake();
    done();
  }

  /** In its own name: a mailbox that is full pauses it, whoever starts it, and is no reason to fail. */
  private init(cell: Cell): void {
    const { kernel } = this;
    const init = cell.type.spec.init as (argument: unknown) => unknown;
    try {
      const state = kernel.current.as(cell, init, kernel.copy(cell.argument, 'argument'));
      refusePromise(cell, state);
      cell.state = state;
    } catch (error) {
      cell.ctx?.over();
      throw actorError(
        'TROUPE_INIT_FAILED',
        `Expected init of ${cell.type.name} to return a state, got an error: ${plainError(error).message}`,
        { definition: cell.type.key },
        error,
      );
    }
  }

  /** @param reason why the incarnation before has ended, if there was one */
  private announceStart(cell: Cell, reason: StopReason | undefined): void {
    const { hooks } = cell.type.spec;
    if (reason !== undefined && hooks?.restarted !== undefined) cell.signal(Signal.Restarted, reason);
    if (hooks?.started !== undefined) cell.signal(Signal.Started, undefined);
  }

  /** An incarnation ends with nobody's order: what follows is for its supervisor to say. */
  private endItself(cell: Cell, reason: StopReason): void {
    this.ending.end(cell, reason, () => {
      // By order, meanwhile.
      if ((cell.flags & Flag.Stopped) !== 0) return;
      const { parent } = cell;
      if (parent === undefined) return this.kernel.root.ended(reason);
      if (parent instanceof RemoteParent) return parent.childEnded(cell, reason);
      if ((parent.flags & Flag.Stopped) !== 0) return this.ending.finish(cell, reason);
      this.kernel.supervisorOf(parent).onEnd(cell, reason);
    });
  }
}

/** @throws TROUPE_DEFINITION_INVALID */
function refusePromise(cell: Cell, state: unknown): void {
  if (typeof (state as PromiseLike<unknown> | undefined)?.then !== 'function') return;
  // Nobody waits for it: its failure must not end the node.
  (state as PromiseLike<unknown>).then(undefined, () => {});
  throw actorError(
    'TROUPE_DEFINITION_INVALID',
    `Expected init of ${cell.type.key} to be synchronous, got a promise. Do what must be awaited in hooks.started.`,
  );
}

/** By order only: one that ends with those that it is linked to, or shuts down by itself, does so in order. */
const isKilled = ({ policy }: Cell): boolean => policy.shutdown === 'kill';
