/**
 * Virtual time and the event loop, shared by simulations of cores and of actors. A run processes scheduled events in
 * order and never waits for real time. All nondeterministic decisions go through `World.choose`.
 */
import { type Choose, TimeHeap } from '@troupe/protocol';
import type { Chooser } from '../choices/chooser.ts';
import { simError } from '../errors.ts';
import type { RunOutcome } from '../outcome.ts';
import type { Tracer } from '../trace.ts';
import type { EventQueue, WorldEvent } from './event-queue.ts';

/** More events than this in one tick are treated as an infinite loop that stalls virtual time. */
const EVENTS_OF_TICK_MAX = 1_000_000;
/** The maximum number of alternatives, limited by the generator's 32 bits. */
const CHOICES_MAX = 2 ** 32;

export class World {
  readonly tracer: Tracer | undefined;
  /** Virtual ticks since the start of the run. */
  now = 0;
  /** The number of events that have happened. */
  events = 0;
  /** The number of client operations that the simulation has reported as completed. */
  operations = 0;
  /** Until this time the model allows unbounded delays, so a chooser may postpone node events. */
  lateUntil = 0;
  /** The index of the current span: the number of events begun, including skipped ones. */
  #span = 0;
  /** The number of events in the current tick. */
  #eventsOfTick = 0;
  /** The event count when the fault-free phase began. */
  #eventsUnderFaults: number | undefined;
  readonly #queue: EventQueue;
  readonly #chooser: Chooser;
  #hash = 0x811c9dc5 | 0;

  constructor(chooser: Chooser, tracer?: Tracer, queue: EventQueue = new TimeHeap<WorldEvent>()) {
    this.#chooser = chooser;
    this.#queue = queue;
    this.tracer = tracer;
  }

  /** A digest of the run's choices and events so far, as 8 hexadecimal digits. */
  get hash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0');
  }

  /** The figures that the outcome of every kind of run reports. */
  get totals(): Pick<RunOutcome, 'events' | 'calmEvents' | 'ticks' | 'hash' | 'operations'> {
    const { events, now, hash, operations } = this;
    return { events, calmEvents: events - (this.#eventsUnderFaults ?? events), ticks: now, hash, operations };
  }

  choose(label: string, n: number): number {
    const value = this.#chooser.choose(label, n);
    this.mix(value);
    return value;
  }

  /** Like `choose`, for test code. An invalid `n` would produce a result such as NaN. @throws TROUPE_SIM_DEFINITION */
  readonly checkedChoose: Choose = (label, n) => {
    if (Number.isSafeInteger(n) && n >= 1 && n <= CHOICES_MAX) return this.choose(label, n);
    throw simError(
      'TROUPE_SIM_DEFINITION',
      `Expected the n of choose() to be an integer from 1 to ${CHOICES_MAX}, got ${String(n)}.`,
    );
  };

  /** Records the end of the faults in the totals and the trace. Call it before healing them. */
  markEndOfFaults(): void {
    this.#eventsUnderFaults = this.events;
    this.tracer?.open(this.now, { node: undefined, kind: 'fault', text: 'faults end' });
  }

  /** Starts the fault-free phase, in which no event can be postponed. */
  calm(): void {
    this.lateUntil = 0;
    this.#chooser.calm?.();
  }

  /** Schedules an event. Events with the same time happen in the order they were scheduled. */
  at(time: number, event: WorldEvent): void {
    event.cause = this.#span;
    this.#queue.add(time > this.now ? time : this.now, event);
  }

  /** Processes the next event if it is due at or before `until`. Returns `false` if there is none. */
  step(until: number): boolean {
    for (;;) {
      const event = this.#queue.first;
      if (event === undefined || event.at > until) return false;
      this.#queue.take();
      if (event.isCancelled) continue;
      if (event.at > this.now) {
        this.now = event.at;
        this.#eventsOfTick = 0;
      } else if (++this.#eventsOfTick > EVENTS_OF_TICK_MAX) {
        throw zeno(this.now, event);
      }
      if (event.isInternal) event.happen();
      else if (!event.defer()) this.happen(event);
      return true;
    }
  }

  /** Runs an event now. Nodes call this directly for events in their backlog. */
  happen(event: WorldEvent): void {
    if (event.isBehindLate()) {
      this.#postpone(event);
      return;
    }
    event.mustHappen = event.origin === 'node' && (this.now >= this.lateUntil || !event.mayBeLate);
    this.#span++;
    const happens = this.#chooser.begin(event) || event.mustHappen;
    if (!happens) {
      if (event.origin === 'node') this.#postpone(event);
      return;
    }
    this.tracer?.open(this.now, event.describe());
    this.events++;
    this.mix(this.now);
    event.happen();
  }

  /** Delays an event as long as the model allows. If there is no limit, the event never happens. */
  #postpone(event: WorldEvent): void {
    if (event.leaveOut(this.lateUntil)) this.at(this.lateUntil, event);
  }

  /** Mixes an integer into the hash. */
  mix(value: number): void {
    this.#hash = Math.imul(this.#hash ^ value, 0x01000193) ^ (this.#hash >>> 15);
  }
}

function zeno(now: number, event: WorldEvent): Error {
  return simError(
    'TROUPE_SIM_ZENO',
    `Virtual time is stuck at tick ${now} after more than ${EVENTS_OF_TICK_MAX} events. The next event is '${event.label()}'. Look for a 0-tick timer that is set repeatedly.`,
  );
}
