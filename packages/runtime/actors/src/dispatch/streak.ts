/**
 * Counts consecutive async handlers that finish without waiting for the event loop while their actor has more mail.
 *
 * During such a streak the dispatcher treats them like synchronous handlers: it takes the next message as soon as one
 * has settled, and reads the clock once per batch. The time between two handlers then counts as part of the batch. A
 * streak must therefore prove itself first, so that a short burst is measured exactly.
 */

import type { Turns } from '../host/host.ts';

/** The number of handlers after which a streak is established. */
const LENGTH_MIN = 16;

export class Streak {
  declare private readonly turns: Turns;
  declare private readonly onDrained: () => void;
  private length = 0;
  private isWatching = false;

  /** @param onInterrupted Called when a streak ends because all handlers are waiting for the event loop. */
  constructor(turns: Turns, onInterrupted: () => void) {
    this.turns = turns;
    this.onDrained = () => {
      this.isWatching = false;
      this.end();
      onInterrupted();
    };
  }

  get isEstablished(): boolean {
    return this.length >= LENGTH_MIN;
  }

  /** Counts a handler. A host without `Turns.whenDrained` has no streaks. */
  extend(): void {
    if (this.isEstablished || this.turns.whenDrained === undefined) return;
    this.length++;
    if (this.isWatching) return;
    this.isWatching = true;
    this.turns.whenDrained(this.onDrained);
  }

  end(): void {
    this.length = 0;
  }
}
