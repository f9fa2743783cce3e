/**
 * Holds an entity's replies until its jobs, begins and events have reached their receivers. Without this:
 *
 * 1. The entity sends a job to the queue's thread, and replies to the caller.
 * 2. The caller enqueues a job with the same ordering key.
 * 3. The queue's thread reads the caller's message first.
 */

import type { BareKernel, Timer } from '@troupe/actors/host';
import type { Outgoing } from './outgoing.ts';
import { Fifo } from './work.ts';

/** Replies stop waiting when the oldest message is not accepted within this many milliseconds. */
const STALL = 1_000;

export class HeldReplies {
  private readonly timers: BareKernel['timers'];
  private readonly waiting = new Fifo<Outgoing | (() => void)>();
  /** Set while replies wait for `oldest`. */
  private timer: Timer | undefined = undefined;
  private oldest: Outgoing | undefined = undefined;

  constructor({ timers }: BareKernel) {
    this.timers = timers;
  }

  get isHolding(): boolean {
    return this.timer !== undefined;
  }

  /** Makes later replies wait for a message. */
  waitFor(message: Outgoing): void {
    if (!this.isHolding && this.oldest !== undefined && this.oldest.status !== 'removed') return;
    this.waiting.push(message);
    if (!this.isHolding) this.advance();
  }

  add(reply: () => void): void {
    this.waiting.push(reply);
  }

  onAccepted(): void {
    if (this.oldest?.status !== 'removed') return;
    this.oldest = undefined;
    this.advance();
  }

  /** Sends all replies, and holds no more until the oldest message is accepted. */
  giveUp(): void {
    this.timers.cancel(this.timer);
    this.timer = undefined;
    for (let next = this.waiting.shift(); next !== undefined; next = this.waiting.shift())
      if (typeof next === 'function') next();
  }

  private advance(): void {
    this.timers.cancel(this.timer);
    this.timer = undefined;
    for (let next = this.waiting.shift(); next !== undefined; next = this.waiting.shift()) {
      if (typeof next === 'function') next();
      else if (next.status !== 'removed') {
        this.oldest = next;
        this.timer = this.timers.after(STALL, () => this.giveUp());
        return;
      }
    }
  }
}
