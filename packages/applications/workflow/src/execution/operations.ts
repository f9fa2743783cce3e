/**
 * The operations of one execution. One without observers has lost a race, and `flow.race` withdraws it until it is
 * awaited again.
 */

import type { WorkPolicy } from '@troupe/service-kit/internal';
import type { StepAttempt, UndoOptions } from '../flow.ts';
import type { Command, Decisions } from '../history.ts';
import { handlesEvent, LentEvents } from '../legacy/lent-events.ts';
import { PENDING_MAX } from '../limits.ts';
import type { Execution } from './execution.ts';
import { FlowPromise, type Source } from './flow-promise.ts';
import { type Arrival, compareArrivals, type Event, type Inbox } from './inbox.ts';
import { OrderedEvents } from './ordered-events.ts';
import { RaceHazards } from './race-hazards.ts';

/** The parts of an operation that are not stored, and come from the current code. */
export interface Action {
  readonly run?: (context: StepAttempt) => unknown;
  readonly policy?: WorkPolicy;
  readonly heartbeatTimeout?: number | undefined;
  readonly compensate?: UndoOptions<unknown>['compensate'];
  readonly compensationPolicy?: WorkPolicy | undefined;
  /** The delay of a sleep, or the timeout of a wait. */
  readonly delay?: number;
  readonly childInput?: Uint8Array;
}

export const isTimed = ({ kind }: { readonly kind: string }): boolean => kind === 'sleep' || kind === 'wait';

export class Operation implements Source {
  readonly index: number;
  readonly command: Command;
  readonly action: Action;
  readonly dueAt: number;
  /** The promise that the function gets. */
  readonly handle: FlowPromise;
  declare promise: FlowPromise;
  outcome: Source['outcome'] = undefined;
  observers = 1;
  hasCallback = false;
  isPassedOn = false;
  isWithdrawn = false;
  /** Set for a wait until the function next awaits. After that, it may have lost a race unnoticed. */
  isNew = true;
  /** Set once it has ended. */
  arrival: Arrival | undefined = undefined;
  event: Event | undefined = undefined;
  /** The undecided calls of `flow.race` that it takes part in. */
  races: Set<() => void> | undefined = undefined;
  private readonly operations: Operations;

  constructor(operations: Operations, command: Command, action: Action, time: number) {
    this.operations = operations;
    this.index = operations.all.length;
    this.command = command;
    this.action = action;
    this.dueAt = time + (action.delay ?? Infinity);
    this.reset();
    this.handle = command.kind === 'wait' && !this.hasEarlierRules ? FlowPromise.proxyFor(this) : this.promise;
  }

  get hasEarlierRules(): boolean {
    return this.operations.owner.marks !== undefined;
  }

  reset(): void {
    this.promise = FlowPromise.of(this);
    this.arrival = this.event = this.outcome = undefined;
  }

  count(change: 1 | -1): void {
    this.operations.count(this, change);
  }

  onCombined(): (() => void) | undefined {
    return this.command.kind === 'wait' ? this.operations.hazards.onCombined(this) : undefined;
  }

  onCallbackResult(result: unknown): void {
    if (this.hasEarlierRules && handlesEvent(result)) this.count(1);
  }
}

export class Operations {
  /** By index. */
  readonly all: Operation[] = [];
  /** Those that have neither ended nor been withdrawn. */
  readonly open = new Set<Operation>();
  readonly inbox: Inbox;
  readonly owner: Execution;
  readonly hazards: RaceHazards = new RaceHazards();
  /** The calls of `flow.race` with a member that has ended, and another whose earlier event is yet to be delivered. */
  private readonly postponed = new Set<() => void>();
  /** Those whose state the function has changed in this turn. */
  private readonly changed = new Set<Operation>();

  constructor(owner: Execution) {
    this.owner = owner;
    this.inbox =
      owner.marks === undefined ? new OrderedEvents(this) : new LentEvents(this, owner.marks, owner.surroundings);
  }

  /** @throws TROUPE_WORKFLOW_WAIT_DUPLICATE */
  add(command: Command, action: Action): Operation {
    const operation = new Operation(this, command, action, this.owner.time);
    this.all.push(operation);
    if (command.kind !== 'random') this.open.add(operation);
    if (command.kind === 'wait') {
      void Promise.resolve().then(() => (operation.isNew = false));
      this.inbox.addWait(operation);
    }
    return operation;
  }

  deliverEvent(): void {
    this.inbox.deliver();
    for (const decide of [...this.postponed]) decide();
  }

  settle(operation: Operation, arrival: Arrival, value: Uint8Array | undefined, error?: Error): void {
    if (operation.arrival !== undefined) return;
    this.close(operation);
    operation.arrival = arrival;
    operation.isWithdrawn = false;
    operation.outcome = error === undefined ? { value: value && this.owner.decode(value) } : { error };
    operation.promise.settle();
    operation.handle.settle();
    for (const decide of operation.races ?? []) decide();
  }

  count(operation: Operation, change: 1 | -1): void {
    if (!this.owner.isInTurn) return;
    operation.observers += change;
    if (change === 1 && operation.isWithdrawn) this.resume(operation);
    else if (operation.command.kind === 'wait') this.inbox.onObservers(operation);
  }

  race(members: readonly FlowPromise[]): Promise<never> {
    const { promise, resolve } = Promise.withResolvers<never>();
    const operations = members.map(({ source }) => source as Operation);
    const decide = (): void => {
      const [winner] = operations.filter(({ arrival }) => arrival !== undefined).sort(byArrival);
      if (winner === undefined) return;
      if (operations.some((each) => this.hasEarlierEvent(each, winner))) return void this.postponed.add(decide);
      this.postponed.delete(decide);
      this.owner.marks?.mark();
      for (const each of operations) each.races?.delete(decide);
      for (const each of operations) if (each !== winner) this.lose(each);
      this.hazards.onDecided(winner, promise);
      resolve(members[operations.indexOf(winner)] as never);
    };
    for (const member of members) {
      member.observe();
      member.markHandled();
    }
    for (const each of operations) (each.races ??= new Set()).add(decide);
    decide();
    promise.catch(() => {});
    return promise;
  }

  /** Adds the changes of this turn to its decisions. */
  endTurn(decisions: Decisions): void {
    if (this.open.size > PENDING_MAX && decisions.commands.some(isTimed))
      for (const each of this.open)
        if (each.observers === 0 && isTimed(each.command) && (this.owner.marks?.mark() ?? true)) this.withdraw(each);
    for (const { index, command, observers, arrival, isWithdrawn } of this.changed)
      if (isTimed(command))
        (decisions[isWithdrawn ? 'withdrawn' : arrival ? 'received' : 'resumed'] ??= []).push(index);
      else if (observers === 0) (decisions.aborted ??= []).push(index);
    this.changed.clear();
  }

  /** Returns the turns of the events that the function has not used, in order. */
  unusedEvents(): number[] {
    const unawaited = this.all.flatMap(({ event, promise }) => (event && promise.first.isUnused ? [event] : []));
    return [...this.inbox.buffered(), ...unawaited].map(({ turn }) => turn).sort((a, b) => a - b);
  }

  receive(wait: Operation, event: Event): void {
    wait.event = event;
    this.changed.add(wait);
    this.settle(wait, event, event.value);
  }

  withdraw(operation: Operation): void {
    if (operation.event !== undefined) {
      this.inbox.takeBack(operation.command.name, operation.event);
      operation.reset();
      operation.promise.first.isUnused = false;
    }
    operation.isWithdrawn = true;
    this.close(operation);
    this.changed.add(operation);
  }

  private lose(operation: Operation): void {
    this.count(operation, -1);
    const { observers, command, arrival, event, isPassedOn } = operation;
    if (observers > 0 || command.isDetached || (arrival !== undefined && (event === undefined || isPassedOn))) return;
    if (isTimed(command)) this.withdraw(operation);
    else this.changed.add(operation);
  }

  private resume(operation: Operation): void {
    const { command, dueAt } = operation;
    operation.isWithdrawn = false;
    this.open.add(operation);
    this.changed.add(operation);
    if (command.kind === 'wait') this.inbox.resumeWait(operation);
    else if (this.owner.hasExpired(operation)) this.settle(operation, { at: dueAt, turn: -1 }, undefined);
  }

  private close(operation: Operation): void {
    this.open.delete(operation);
    if (operation.command.kind === 'wait') this.inbox.removeWait(operation);
  }

  /** Whether a pending wait is about to get an event that arrived before `winner` ended. */
  private hasEarlierEvent({ command, arrival }: Operation, winner: Operation): boolean {
    const event = command.kind === 'wait' && arrival === undefined ? this.inbox.peek(command.name) : undefined;
    return event !== undefined && compareArrivals(event, winner.arrival as Arrival) < 0;
  }
}

const byArrival = (a: Operation, b: Operation): number => compareArrivals(a.arrival as Arrival, b.arrival as Arrival);
