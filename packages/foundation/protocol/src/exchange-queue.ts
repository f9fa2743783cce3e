/**
 * A FIFO queue for the events that the parts of a composed core pass to each other during one step. Queueing them means
 * that no part is re-entered. The queue is empty between steps, so it is not part of the state.
 */
import { assert } from './assert.ts';
import type { Ticks } from './brand.ts';
import type { Effects } from './effects.ts';
import type { Event } from './event.ts';
import type { AnyShape } from './shape.ts';

/**
 * The number of events that the parts of a composed core can exchange in one step before the exchange counts as an
 * infinite loop and throws `TROUPE_INVARIANT`. The limit applies only after 16 rounds of events that cause further
 * events.
 */
export const EXCHANGES_MAX = 100_000;
/**
 * The number of rounds during which `EXCHANGES_MAX` does not apply. One event can legitimately fan out beyond it, as
 * when a new leader contacts every node for every instance of a `keyed` consensus.
 */
const WIDE_ROUNDS_MAX = 16;

export interface Exchange {
  readonly part: number;
  readonly event: Event<AnyShape>;
}

export class ExchangeQueue {
  now = 0 as Ticks;
  #out: Effects<AnyShape> | undefined;
  readonly #entries: Exchange[] = [];
  #head = 0;
  /** A round consists of the events that the previous round caused. */
  #rounds = 0;
  #roundEnd = 0;

  /** The composed core's `out` for the current step. */
  get out(): Effects<AnyShape> {
    assert(this.#out !== undefined, 'effects to be emitted within a step');
    return this.#out;
  }

  begin(now: Ticks, out: Effects<AnyShape>): void {
    this.now = now;
    this.#out = out;
    // A step that threw may have left entries behind.
    this.#clear();
  }

  end(): void {
    this.#out = undefined;
    this.#clear();
  }

  push(part: number, event: Event<AnyShape>): void {
    this.#entries.push({ part, event });
  }

  shift(): Exchange | undefined {
    if (this.#head === this.#roundEnd) {
      this.#rounds++;
      this.#roundEnd = this.#entries.length;
    }
    assert(
      this.#head < EXCHANGES_MAX || this.#rounds <= WIDE_ROUNDS_MAX,
      'parts to stop exchanging events within one step',
      { exchanges: this.#head },
    );
    return this.#entries[this.#head++];
  }

  #clear(): void {
    this.#head = 0;
    this.#rounds = 0;
    this.#roundEnd = 0;
    if (this.#entries.length > 0) this.#entries.length = 0;
  }
}
