/**
 * A simulation worker's heartbeat in shared memory: its current seed and event count. In the other direction, a flag
 * asks a search to stop.
 *
 * A worker that hangs or runs out of memory cannot report what it was doing. The parent therefore repeats the run,
 * which is deterministic, with each event's label written here before the event happens.
 */
import type { Chooser, Occasion } from '../choices/chooser.ts';
import { DelegatingChooser } from '../choices/delegating-chooser.ts';

const SEED = 0;
const EVENTS = 1;
const LENGTH = 2;
const CUT = 3;
const WORDS = 4;
const TEXT_MAX = 512;

export interface Beat {
  readonly seed: number;
  /** The number of events started, modulo 2^32. */
  readonly events: number;
  /** The label of the last event, if labels are being recorded. */
  readonly label: string;
}

export class Pulse {
  readonly memory: SharedArrayBuffer;
  readonly #words: Uint32Array;
  readonly #text: Uint8Array;

  constructor(memory = new SharedArrayBuffer(WORDS * 4 + TEXT_MAX)) {
    this.memory = memory;
    this.#words = new Uint32Array(memory, 0, WORDS);
    this.#text = new Uint8Array(memory, WORDS * 4, TEXT_MAX);
  }

  read(): Beat {
    const text = this.#text.slice(0, Math.min(this.#words[LENGTH] as number, TEXT_MAX));
    return {
      seed: this.#words[SEED] as number,
      events: this.#words[EVENTS] as number,
      label: new TextDecoder().decode(text),
    };
  }

  /** Asks a search to stop. This uses shared memory because a busy thread receives no messages. */
  cut(): void {
    this.#words[CUT] = 1;
  }

  get isCut(): boolean {
    return this.#words[CUT] === 1;
  }

  seed(seed: number): void {
    this.#words[SEED] = seed;
    this.#words[LENGTH] = 0;
    this.beat();
  }

  beat(): void {
    this.#words[EVENTS] = (this.#words[EVENTS] as number) + 1;
  }

  say(label: string): void {
    this.#words[LENGTH] = new TextEncoder().encodeInto(label, this.#text).written;
  }
}

let threadPulse: Pulse | undefined;

/** Makes a pulse the one that `reportProgress` updates in this thread. */
export function setThreadPulse(pulse: Pulse): void {
  threadPulse = pulse;
}

/** Keeps a long computation that has its own limit from being terminated as an infinite loop. */
export function reportProgress(): void {
  threadPulse?.beat();
}

/** Updates the heartbeat on every event. */
export class PulsingChooser extends DelegatingChooser {
  readonly #pulse: Pulse;
  readonly #isCareful: boolean;

  /** With `isCareful`, also records the label of each event. */
  constructor(inner: Chooser, pulse: Pulse, isCareful: boolean) {
    super(inner);
    this.#pulse = pulse;
    this.#isCareful = isCareful;
  }

  override begin(occasion: Occasion): boolean {
    this.within(occasion);
    return this.inner.begin(occasion);
  }

  within(occasion: Occasion): void {
    this.#pulse.beat();
    if (this.#isCareful) this.#pulse.say(occasion.label());
  }
}
