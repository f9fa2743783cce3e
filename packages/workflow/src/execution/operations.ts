/**
 * The operations of one execution, and the events that wait for them.
 *
 * An operation without observers has lost a race. `flow.race` withdraws it until it is awaited again. The loser of a
 * `Promise.race` stays pending, because its callbacks may have effects. An event is only lent to such a wait: the next
 * `flow.waitFor` gets the event, unless the loser is awaited first.
 */

import type { RetryPolicy } from '@troupe/protocol/internal';
import { workflowError } from '../errors.ts';
import type { StepAttempt, UndoOptions } from '../flow.ts';
import type { Command, Decisions } from '../history.ts';
import { PENDING_MAX } from '../limits.ts';
import { RULES } from '../rules.ts';
import { FlowPromise, type Source } from './flow-promise.ts';

/** The parts of an operation that are not stored, and come from the current code. */
export interface Action {
  readonly run?: (context: StepAttempt) => unknown;
  readonly policy?: RetryPolicy;
  readonly heartbeatTimeout?: number | undefined;
  readonly compensate?: UndoOptions<unknown>['compensate'];
  readonly compensationPolicy?: RetryPolicy | undefined;
  /** The delay of a sleep, or the timeout of a wait. */
  readonly delay?: number;
  readonly childInput?: Uint8Array;
}

/** When an input arrived, and the index of its turn. The times of one execution never decrease. */
export interface Arrival {
  readonly at: number;
  readonly turn: number;
}

interface Event extends Arrival {
  readonly value: Uint8Array;
  borrower?: Operation | undefined;
}

/** The events and the pending waits with one name, oldest first. */
interface Channel {
  readonly events: Event[];
  readonly waits: Set<Operation>;
}

/** What the operations need from their execution. */
export interface Owner {
  /** Whether the calling code is the function, within a turn. */
  readonly isInTurn: boolean;
  readonly time: number;
  decode(bytes: Uint8Array): unknown;
  /** Marks the turn as one that release 0.2 cannot replay. Returns false if the turn was recorded without that mark. */
  useNewRules(): boolean;
  /** Decides whether the next wait gets an event that was lent to this one. */
  takesBackFrom(loser: Operation): boolean;
  /** Decides whether a sleep has ended while it was withdrawn. */
  hasExpired(sleep: Operation): boolean;
}

export const isTimed = ({ kind }: { readonly kind: string }): boolean => kind === 'sleep' || kind === 'wait';

export class Operation implements Source {
  readonly index: number;
  readonly command: Command;
  readonly action: Action;
  readonly dueAt: number;
  declare promise: FlowPromise;
  declare resolve: (value: never) => void;
  declare reject: (error: unknown) => void;
  observers = 1;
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
  }

  reset(): void {
    this.promise = new FlowPromise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    this.promise.source = this;
    this.arrival = this.event = undefined;
  }

  count(change: 1 | -1): void {
    this.operations.count(this, change);
  }
}

export class Operations {
  /** By index. */
  readonly all: Operation[] = [];
  /** Those that have neither ended nor been withdrawn. */
  readonly open = new Set<Operation>();
  /** Set by continue-as-new. The next input is fixed by then, so an event that a wait took would be lost. */
  keepsEvents = false;
  private readonly owner: Owner;
  private readonly channels = new Map<string, Channel>();
  /** Those whose state the function has changed in this turn. */
  private readonly changed = new Set<Operation>();

  constructor(owner: Owner) {
    this.owner = owner;
  }

  /** @throws TROUPE_WORKFLOW_WAIT_DUPLICATE */
  add(command: Command, action: Action): Operation {
    const operation = new Operation(this, command, action, this.owner.time);
    this.all.push(operation);
    if (command.kind !== 'random') this.open.add(operation);
    if (command.kind === 'wait') this.addWait(operation);
    return operation;
  }

  onEvent(name: string, event: Event): void {
    const channel = this.channelOf(name);
    if (channel.waits.size > 0 || RULES.keepsEarlyEvent()) channel.events.push(event);
    this.match(channel);
  }

  settle(operation: Operation, arrival: Arrival, value: Uint8Array | undefined, error?: Error): void {
    if (operation.arrival !== undefined) return;
    this.close(operation);
    operation.arrival = arrival;
    operation.isWithdrawn = false;
    if (error === undefined) operation.resolve((value && this.owner.decode(value)) as never);
    else {
      // The function may await this operation after another one.
      operation.promise.markHandled();
      operation.reject(error);
    }
    for (const decide of operation.races ?? []) decide();
  }

  count(operation: Operation, change: 1 | -1): void {
    if (!this.owner.isInTurn) return;
    operation.observers += change;
    const { observers, event, command } = operation;
    if (change === 1 && operation.isWithdrawn) return this.resume(operation);
    if (event === undefined || (observers === 0) === (event.borrower === operation)) return;
    const channel = this.channelOf(command.name);
    event.borrower = observers === 0 ? operation : undefined;
    if (observers > 0) return void channel.events.splice(channel.events.indexOf(event), 1);
    const later = channel.events.findIndex(({ turn }) => turn > event.turn);
    channel.events.splice(later === -1 ? Infinity : later, 0, event);
    this.match(channel);
  }

  race(members: readonly FlowPromise[]): Promise<never> {
    const { promise, resolve } = Promise.withResolvers<never>();
    const operations = members.map(({ source }) => source as Operation);
    const decide = (): void => {
      const [winner] = operations.filter(({ arrival }) => arrival !== undefined).sort(byArrival);
      if (winner === undefined) return;
      this.owner.useNewRules();
      for (const each of operations) each.races?.delete(decide);
      for (const each of operations) if (each !== winner) this.lose(each);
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
        if (each.observers === 0 && isTimed(each.command) && this.owner.useNewRules()) this.withdraw(each);
    for (const { index, command, observers, arrival, isWithdrawn } of this.changed)
      if (isTimed(command))
        (decisions[isWithdrawn ? 'withdrawn' : arrival ? 'received' : 'resumed'] ??= []).push(index);
      else if (observers === 0) (decisions.aborted ??= []).push(index);
    this.changed.clear();
  }

  /** Returns the turns of the events that the function has not used, in order. */
  unusedEvents(): number[] {
    const unawaited = this.all.flatMap(({ event, promise }) => (event && promise.first.isUnused ? [event] : []));
    const buffered = [...this.channels.values()].flatMap(({ events }) => events);
    return [...buffered, ...unawaited].map(({ turn }) => turn).sort((a, b) => a - b);
  }

  private addWait(wait: Operation): void {
    const { name } = wait.command;
    const channel = this.channelOf(name);
    for (const earlier of channel.waits) {
      if (earlier.observers === 0 && this.owner.useNewRules()) this.withdraw(earlier);
      else if (!earlier.isNew) {
        const message = `An earlier flow.waitFor('${name}') is still pending, and would take the next event. Await its promise again instead of repeating the call, and retry the run.`;
        throw workflowError('TROUPE_WORKFLOW_WAIT_DUPLICATE', message);
      }
    }
    void Promise.resolve().then(() => (wait.isNew = false));
    channel.waits.add(wait);
    this.match(channel);
  }

  /** Gives events to the waits that are observed, and lends the rest to those that have lost. */
  private match({ events, waits }: Channel): void {
    while (!this.keepsEvents && events.length > 0 && waits.size > 0) {
      const [event, first] = [events[0] as Event, waits.values().next().value as Operation];
      const observed = waits.values().find(({ observers }) => observers > 0);
      if (observed !== undefined && event.borrower !== undefined) {
        if (RULES.takesBackEvent() && this.owner.takesBackFrom(event.borrower)) this.withdraw(event.borrower);
        else event.borrower.event = void events.shift();
      } else if (observed !== undefined && (observed === first || this.owner.useNewRules()))
        this.receive(observed, events.shift() as Event);
      else {
        const free = events.find(({ borrower }) => borrower === undefined);
        if (free === undefined) return;
        this.receive((free.borrower = first), free);
      }
    }
  }

  private receive(wait: Operation, event: Event): void {
    wait.event = event;
    this.changed.add(wait);
    this.settle(wait, event, event.value);
  }

  private lose(operation: Operation): void {
    this.count(operation, -1);
    const { observers, command, arrival, event, isPassedOn } = operation;
    if (observers > 0 || command.isDetached || (arrival !== undefined && (event === undefined || isPassedOn))) return;
    if (isTimed(command)) this.withdraw(operation);
    else this.changed.add(operation);
  }

  private withdraw(operation: Operation): void {
    if (operation.event !== undefined) {
      operation.event.borrower = undefined;
      operation.reset();
      operation.promise.first.isUnused = false;
    }
    operation.isWithdrawn = true;
    this.close(operation);
    this.changed.add(operation);
  }

  private resume(operation: Operation): void {
    const { command, dueAt } = operation;
    operation.isWithdrawn = false;
    this.open.add(operation);
    this.changed.add(operation);
    if (command.kind === 'wait') {
      this.channelOf(command.name).waits.add(operation);
      this.match(this.channelOf(command.name));
    } else if (this.owner.hasExpired(operation)) this.settle(operation, { at: dueAt, turn: -1 }, undefined);
  }

  private close(operation: Operation): void {
    this.open.delete(operation);
    if (operation.command.kind === 'wait') this.channelOf(operation.command.name).waits.delete(operation);
  }

  private channelOf(name: string): Channel {
    const channel = this.channels.get(name) ?? { events: [], waits: new Set() };
    this.channels.set(name, channel);
    return channel;
  }
}

function byArrival(first: Operation, second: Operation): number {
  const [a, b] = [first.arrival as Arrival, second.arrival as Arrival];
  return a.at - b.at || a.turn - b.turn;
}
