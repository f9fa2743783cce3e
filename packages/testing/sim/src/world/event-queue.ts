/** The events of a simulation, and the interface of the queue that orders them. */
import type { Occasion, Origin } from '../choices/chooser.ts';
import type { EventDescription } from '../trace.ts';

export abstract class WorldEvent implements Occasion {
  /** The virtual time, and the order among events in the same tick. Set by the queue. */
  at = 0;
  order = 0;
  /** The position in the queue. */
  heapIndex = -1;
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
  abstract describe(): EventDescription;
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
