/**
 * Doorbells wake sleeping nodes. Each node has one, on its own cache line in a buffer that all nodes share.
 *
 * An idle node marks itself asleep. The first producer that then publishes a frame for it wakes it. No wake-up is lost,
 * because both sides write before they read, and Atomics are sequentially consistent:
 *
 *   producer  1 publish the tail        consumer  a state := ASLEEP
 *             2 read the state                    b read every tail (the re-check)
 *
 * Without b, the consumer could find the rings empty, then 1, 2 and a would leave it asleep on a published frame. With
 * 2 before 1, the order 2, a, b, 1 would do the same. As written, if 2 precedes a then 1 precedes b, so b sees the
 * frame.
 *
 * The host supplies `wake`, which posts to a node's MessagePort. A wake-up may arrive late or twice. `wake` must not
 * throw. Without it, the owner sleeps in `wait` or `waitAsync`.
 */
import { integerOption } from './option.ts';

export const VACANT = 0;
export const AWAKE = 1;
export const ASLEEP = 2;
/** Awake, and keeping its CPU core while the nodes that it wakes take turns on another. */
export const LEADING = 3;
type NodeActivity = typeof VACANT | typeof AWAKE | typeof ASLEEP | typeof LEADING;

const DOORBELL_SLOTS_MAX = 1024;
const SLOT_WORDS = 32;
/** This word of the first slot has the number of slots in use, so that `busyNodes` need not read the others. */
const SLOTS_USED = 1;

/** Allocates the doorbells for up to `slots` nodes. */
export function createDoorbellMemory(slots: number): SharedArrayBuffer {
  integerOption('slots', slots, 1, DOORBELL_SLOTS_MAX);
  return new SharedArrayBuffer(slots * SLOT_WORDS * 4);
}

/** One node's doorbell, used by both its owner and its producers. */
export class Doorbell {
  readonly #words: Int32Array<SharedArrayBuffer>;
  readonly #word: number;
  #wake: () => void;

  constructor(memory: SharedArrayBuffer, slot: number, wake?: () => void) {
    const words = new Int32Array(memory);
    integerOption('slot', slot, 0, words.length / SLOT_WORDS - 1);
    this.#words = words;
    this.#word = slot * SLOT_WORDS;
    this.#wake = wake ?? (() => this.notify());
    for (let used = 0; used <= slot;) {
      const seen = Atomics.compareExchange(words, SLOTS_USED, used, slot + 1);
      used = seen === used ? slot + 1 : seen;
    }
  }

  get activity(): NodeActivity {
    return Atomics.load(this.#words, this.#word) as NodeActivity;
  }

  /** A plain read, which may be out of date. */
  get seemsAsleep(): boolean {
    return this.#words[this.#word] === ASLEEP;
  }

  /** Replaces the wake function, because a restarted node has a new port. */
  set wake(wake: () => void) {
    this.#wake = wake;
  }

  /**
   * Called by a producer after publishing. Wakes the node if it is asleep. The compare-exchange lets only one producer
   * do so.
   */
  ring(): void {
    if (Atomics.load(this.#words, this.#word) !== ASLEEP) return;
    if (Atomics.compareExchange(this.#words, this.#word, ASLEEP, AWAKE) !== ASLEEP) return;
    this.#wake();
  }

  /** Ends the owner's `wait` or `waitAsync`. */
  notify(): void {
    Atomics.notify(this.#words, this.#word);
  }

  /** Called by the owner after `fallAsleep`. Blocks its thread until it is woken, or for `timeoutMs`. */
  wait(timeoutMs: number): void {
    Atomics.wait(this.#words, this.#word, ASLEEP, timeoutMs);
  }

  /** Like `wait`, but does not block. It does not keep the process alive. */
  waitAsync(): Promise<unknown> {
    return Promise.resolve(Atomics.waitAsync(this.#words, this.#word, ASLEEP).value);
  }

  /** Called by the owner. The host sets VACANT for a dead node, so that it no longer counts as busy. */
  set(activity: Exclude<NodeActivity, typeof ASLEEP>): void {
    Atomics.store(this.#words, this.#word, activity);
  }

  /** Called by the owner. Returns `true` if it may sleep. `idle` must re-check every source of work. */
  fallAsleep(idle: () => boolean): boolean {
    Atomics.store(this.#words, this.#word, ASLEEP);
    if (idle()) return true;
    Atomics.store(this.#words, this.#word, AWAKE);
    return false;
  }

  /**
   * Counts the nodes that are working or polling. With more of them than CPU cores, polling takes time from useful
   * work. A leading node counts twice, because it is about to wake another.
   */
  busyNodes(): number {
    const words = this.#words;
    let busy = 0;
    const end = Math.min(words.length, (words[SLOTS_USED] as number) * SLOT_WORDS);
    for (let word = 0; word < end; word += SLOT_WORDS) {
      const activity = Atomics.load(words, word);
      if (activity === AWAKE) busy++;
      else if (activity === LEADING) busy += 2;
    }
    return busy;
  }
}
