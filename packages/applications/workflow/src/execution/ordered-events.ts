/**
 * Each event goes to the oldest pending wait with its name, one event at a time, in the order in which they were saved.
 * The function runs after each event until it must wait again, so a race is decided before a loser can get the next one.
 *
 * A wait that loses a race is withdrawn. `Promise.race` cancels no callback, so a loser that has one stays pending. That
 * callback may handle its event or only convert it for the race, so a further wait with the same name is an error.
 */

import { workflowError } from '../errors.ts';
import { duplicateWait, type Event, type Inbox, insertInOrder } from './inbox.ts';
import type { Operation, Operations } from './operations.ts';

export class OrderedEvents implements Inbox {
  private readonly operations: Operations;
  /** By name, oldest first. */
  private readonly events = new Map<string, Event[]>();
  /** The pending waits. */
  private readonly waits = new Set<Operation>();
  /** By name, the waits with a callback that have lost a race. */
  private readonly losers = new Map<string, Set<Operation>>();

  constructor(operations: Operations) {
    this.operations = operations;
  }

  addEvent(name: string, event: Event): void {
    this.takeBack(name, event);
  }

  addWait(wait: Operation): void {
    const { name } = wait.command;
    if (this.strandedWaits(name).length > 0) throw lostWithCallback(name);
    for (const { command, isNew } of this.waits) if (!isNew && command.name === name) throw duplicateWait(name);
    this.losers.delete(name);
    this.waits.add(wait);
  }

  resumeWait(wait: Operation): void {
    this.waits.add(wait);
  }

  removeWait(wait: Operation): void {
    this.waits.delete(wait);
  }

  onObservers(wait: Operation): void {
    const { observers, hasCallback, command } = wait;
    if (observers > 0 || hasTimedOut(wait)) return;
    if (hasCallback) this.losers.set(command.name, (this.losers.get(command.name) ?? new Set()).add(wait));
    else this.operations.withdraw(wait);
  }

  takeBack(name: string, event: Event): void {
    const events = this.events.getOrInsertComputed(name, () => []);
    insertInOrder(events, event);
  }

  peek(name: string | undefined = this.nextWait()?.command.name): Event | undefined {
    return name === undefined ? undefined : this.events.get(name)?.[0];
  }

  deliver(): void {
    const wait = this.nextWait();
    if (wait !== undefined) this.operations.receive(wait, this.events.get(wait.command.name)?.shift() as Event);
  }

  onContinue(): void {
    for (const name of this.losers.keys())
      if (this.strandedWaits(name).some(({ event }) => event !== undefined)) throw lostWithCallback(name);
  }

  buffered(): Event[] {
    return [...this.events.values()].flat();
  }

  /** Returns the oldest wait for the oldest event that has one. */
  private nextWait(): Operation | undefined {
    let [next, oldest]: [Operation | undefined, number] = [undefined, Infinity];
    for (const wait of this.waits) {
      const turn = this.peek(wait.command.name)?.turn ?? Infinity;
      if (turn < oldest || (turn === oldest && wait.index < (next?.index ?? 0))) [next, oldest] = [wait, turn];
    }
    return next;
  }

  /** Returns the losers that take or have taken an event, although no code awaits the result of their callback. */
  private strandedWaits(name: string): Operation[] {
    return [...(this.losers.get(name) ?? [])].filter(
      (wait) => wait.observers === 0 && !wait.isWithdrawn && !hasTimedOut(wait),
    );
  }
}

const hasTimedOut = ({ arrival, event }: Operation): boolean => arrival !== undefined && event === undefined;

const lostWithCallback = (name: string): Error =>
  workflowError(
    'TROUPE_WORKFLOW_WAIT_DUPLICATE',
    `An earlier flow.waitFor('${name}') lost a race, but its callback still takes an event. Call it directly in the argument of flow.race, which withdraws the losers, or await its promise again. Then retry the run.`,
  );
