/**
 * Makes the commands and the linearizable reads of one handle take effect in the order of the calls. They travel on
 * different paths, so a read is held until the earlier commands have completed, and a command until the earlier reads have.
 *
 * It is a readers-writer lock with one FIFO queue, in which commands also share the lock, because their session orders
 * them. A read of one key passes the queue if no command in it may concern that key. A call waits only for earlier calls,
 * so there is no deadlock. A held call stays with its sender, where its timeout, its signal and the closing of the
 * handle apply as to any other call.
 */
import { threshold } from '@troupe/protocol/internal';
import type { RequestOptions, Scheduler } from '@troupe/service-kit';
import type { PendingCall } from './pending-call.ts';

const UNORDERED = Symbol('unordered');

/** @internal Marks a poll or a renewal that Troupe makes itself. It neither waits for other calls nor holds them back. */
export const unordered = <Options>(options: Options): Options => ({ ...options, [UNORDERED]: true });

/** @internal Returns the only key that a command or query concerns, or undefined if it may concern any. */
export type KeyOf = (call: unknown) => string | undefined;

/** @internal The queue in which a call waits. */
export interface Sender {
  /** Called when a held call may be sent. */
  release(call: PendingCall): void;
  restartTimeout(call: PendingCall): void;
}

/** Keys are hashed, which is cheaper than a Map. Two keys in one slot only wait for each other. */
const SLOTS = threshold('replication.call-order.slots', 8_192, [1, 2]);
const ANY_KEY = -1;
/** Restarting the timeouts visits every held call, so it is done at most this often. @units milliseconds */
const RESTART_INTERVAL = 1_000;

interface Held {
  readonly call: PendingCall;
  readonly sender: Sender;
  readonly hasDefaultTimeout: boolean;
  next: Held | undefined;
}

/** The calls of one kind that may be sent and have not completed. */
class Released {
  total = 0;
  ofAnyKey = 0;
}

/** @internal */
export class CallOrder {
  readonly #clock: Pick<Scheduler, 'now'>;
  readonly #keyOf: KeyOf | undefined;
  readonly #commands = new Released();
  readonly #reads = new Released();
  /** For each slot, the number of released commands, or minus the number of released reads. */
  readonly #slots: Int32Array;
  /** By slot, the number of commands in the queue. */
  readonly #heldCommands = new Map<number, number>();
  #first: Held | undefined;
  #last: Held | undefined;
  #restartedAt = -Infinity;

  constructor(clock: Pick<Scheduler, 'now'>, keyOf?: KeyOf) {
    this.#clock = clock;
    this.#keyOf = keyOf;
    this.#slots = new Int32Array(keyOf === undefined ? 0 : SLOTS.value);
  }

  /** Adds a call that has just been made, and sets `isHeld` if it must wait. */
  enter(call: PendingCall, data: unknown, sender: Sender, options: RequestOptions | undefined): void {
    if (options !== undefined && UNORDERED in options) return;
    const key = this.#keyOf?.(data);
    call.order = this;
    call.slot = key === undefined ? ANY_KEY : hashOf(key) % this.#slots.length;
    if ((this.#first === undefined || this.#mayPass(call)) && !this.#mustWait(call)) return this.#count(call, 1);
    call.isHeld = true;
    this.#countHeld(call, 1);
    const held: Held = { call, sender, hasDefaultTimeout: options?.timeout === undefined, next: undefined };
    if (this.#last === undefined) this.#first = held;
    else this.#last.next = held;
    this.#last = held;
  }

  /** Removes a call that has completed, and releases the calls that have waited for it. */
  leave(call: PendingCall, hasSucceeded: boolean): void {
    if (!call.isHeld) this.#count(call, -1);
    if (this.#first === undefined) return;
    if (hasSucceeded) this.#restartTimeouts();
    for (let held: Held | undefined = this.#first; held !== undefined; held = this.#first) {
      const { call: next, sender } = held;
      if (!next.isSettled && this.#mustWait(next)) return;
      this.#first = held.next;
      this.#countHeld(next, -1);
      if (next.isSettled) continue;
      next.isHeld = false;
      this.#count(next, 1);
      sender.release(next);
    }
    this.#last = undefined;
  }

  #mayPass({ isWrite, slot }: PendingCall): boolean {
    return !isWrite && slot !== ANY_KEY && !this.#heldCommands.has(slot) && !this.#heldCommands.has(ANY_KEY);
  }

  #countHeld({ isWrite, slot }: PendingCall, change: 1 | -1): void {
    if (!isWrite) return;
    const count = (this.#heldCommands.get(slot) ?? 0) + change;
    if (count === 0) this.#heldCommands.delete(slot);
    else this.#heldCommands.set(slot, count);
  }

  #mustWait({ isWrite, slot }: PendingCall): boolean {
    const others = isWrite ? this.#reads : this.#commands;
    if (others.total === 0) return false;
    if (slot === ANY_KEY || others.ofAnyKey > 0) return true;
    const count = this.#slots[slot] as number;
    return isWrite ? count < 0 : count > 0;
  }

  #count({ isWrite, slot }: PendingCall, change: 1 | -1): void {
    const released = isWrite ? this.#commands : this.#reads;
    released.total += change;
    if (slot === ANY_KEY) released.ofAnyKey += change;
    else (this.#slots[slot] as number) += isWrite ? change : -change;
  }

  /** Each change between reads and commands takes a round trip, so a long burst would otherwise time out in a healthy group. */
  #restartTimeouts(): void {
    const now = this.#clock.now();
    if (now - this.#restartedAt < RESTART_INTERVAL) return;
    this.#restartedAt = now;
    for (let held = this.#first; held !== undefined; held = held.next)
      if (held.hasDefaultTimeout && held.call.isStarted) held.sender.restartTimeout(held.call);
  }
}

/** FNV-1a of the last 32 code units, where keys with a common prefix differ. */
function hashOf(key: string): number {
  let hash = key.length;
  for (let at = Math.max(0, key.length - 32); at < key.length; at++)
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193);
  return (hash ^ (hash >>> 15)) & 0x3fff_ffff;
}
