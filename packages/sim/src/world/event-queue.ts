/** The event queue: a binary heap ordered by time, then by insertion order. */
import type { Occasion, Origin } from '../choices/chooser.ts';

export abstract class WorldEvent implements Occasion {
  /** The virtual time, and the order among events in the same tick. Set by the queue. */
  at = 0;
  order = 0;
  /** The span in which the event was scheduled. Set by `World`. */
  cause = 0;
  /** A cancelled event is discarded when it reaches the front of the queue. */
  isCancelled = false;
  /** Whether the system model forbids delaying the event any further. Set by `World`. */
  mustHappen = false;

  /**
   * Whether the system model may delay this event. True for messages, timers and disks, but not for local computation.
   */
  get mayBeLate(): boolean {
    return false;
  }

  /** Whether this is simulator bookkeeping, hidden from choosers and traces. */
  get isInternal(): boolean {
    return false;
  }

  abstract readonly origin: Origin;
  abstract label(): string;
  abstract happen(): void;

  /** Returns `true` if the event cannot happen now and its owner has taken it, to run later with `World.happen`. */
  defer(): boolean {
    return false;
  }

  /** Returns `true` if the event must wait for an earlier event that was postponed. */
  isBehindLate(): boolean {
    return false;
  }

  /** Called when the event is skipped or waits behind a postponed one. Returns `false` if it will never happen. */
  leaveOut(until: number): boolean {
    return Number.isFinite(until);
  }
}

/** A queue of scheduled events that decides which comes next. */
export interface EventQueue {
  readonly first: WorldEvent | undefined;
  add(at: number, event: WorldEvent): void;
  /** Removes and returns the first event. */
  take(): WorldEvent | undefined;
}

export class TimeOrderedQueue implements EventQueue {
  readonly #heap: WorldEvent[] = [];
  #order = 0;

  get first(): WorldEvent | undefined {
    return this.#heap[0];
  }

  add(at: number, event: WorldEvent): void {
    const heap = this.#heap;
    event.at = at;
    event.order = this.#order++;
    let index = heap.length;
    heap.push(event);
    while (index > 0) {
      const parent = (index - 1) >> 1;
      const above = heap[parent] as WorldEvent;
      // The new event comes last within its tick, so it never moves above an event with the same time.
      if (above.at <= at) break;
      heap[index] = above;
      index = parent;
    }
    heap[index] = event;
  }

  take(): WorldEvent | undefined {
    const heap = this.#heap;
    const first = heap[0];
    const last = heap.pop();
    if (first === undefined || last === undefined || first === last) return first;
    const half = heap.length >> 1;
    let index = 0;
    while (index < half) {
      let child = 2 * index + 1;
      let least = heap[child] as WorldEvent;
      const right = heap[child + 1];
      if (right !== undefined && isBefore(right, least)) {
        least = right;
        child++;
      }
      if (!isBefore(least, last)) break;
      heap[index] = least;
      index = child;
    }
    heap[index] = last;
    return first;
  }
}

function isBefore(a: WorldEvent, b: WorldEvent): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}
