/** The clock of the reference. Messages take no time, so it tracks which events of one instant have caused which. */

/** Ends the predictions for a workflow, because more than one outcome would be correct. */
export class Ambiguity extends Error {}

export function ambiguousIf(condition: unknown, reason: string): void {
  if (condition) throw new Ambiguity(reason);
}

export interface QueuedEvent {
  readonly at: number;
  /** Absent once it is cancelled. */
  action?: () => void;
  /** The event that has sent this message. */
  readonly cause?: QueuedEvent;
}

export class EventQueue {
  now = 0;
  #events: QueuedEvent[] = [];
  #current: QueuedEvent = { at: 0 };
  readonly #accesses = new Map<string, { readonly event: QueuedEvent; readonly group: string | undefined }[]>();

  get hasMessages(): boolean {
    return this.#next <= this.now;
  }

  at(at: number, action: () => void, cause?: QueuedEvent): QueuedEvent {
    const event = { at, action, ...(cause && { cause }) };
    if (at !== Infinity) this.#events.splice(this.#events.findLastIndex((each) => each.at <= at) + 1, 0, event);
    return event;
  }

  send(action: () => void): void {
    this.at(this.now, action, this.#current);
  }

  /** Declares that the current event uses a resource. Concurrent uses must belong to one group, whose members commute. */
  access(resource: string, group?: string): void {
    const earlier = this.#accesses.get(resource) ?? [];
    const causes = new Set<QueuedEvent>();
    for (let event: QueuedEvent | undefined = this.#current; event; event = event.cause) causes.add(event);
    ambiguousIf(
      earlier.some((each) => (!group || each.group !== group) && !causes.has(each.event)),
      'concurrent events',
    );
    earlier.push({ event: this.#current, group });
    this.#accesses.set(resource, earlier);
  }

  /** Runs the events up to a time, and returns whether there was one at that time. */
  runUntil(time: number, afterInstant: () => void): boolean {
    let last: number | undefined;
    for (this.#events = this.#events.filter(({ action }) => action); this.#next <= time; afterInstant()) {
      last = this.now = Math.max(this.now, this.#next);
      while (this.#next <= this.now) (this.#current = this.#events.shift() as QueuedEvent).action?.();
      this.#accesses.clear();
    }
    this.now = time;
    return last === time;
  }

  get #next(): number {
    return this.#events[0]?.at ?? Infinity;
  }
}
