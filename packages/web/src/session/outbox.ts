/** The updates of a session that its client has not confirmed, and the one link that may read them. */

import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Failure } from '../contract.ts';

/** A session's streams wait while the client has not confirmed this many characters of updates. */
export const WINDOW: Threshold = threshold('web.outbox.window', 2 ** 19, [256, 2_048]);

/** A message as JSON, and whether it is the link's last. */
export type Batch = readonly [text: string, isLast: boolean];

const RESOLVED = Promise.resolve();
const LAST = '"isLast":true';
const REPLACED: Batch = [`{${LAST}}`, true];

export class Outbox {
  /** The characters of all updates. */
  size = 0;
  /** Counts the links. Only the last may read. */
  link = 0;
  readonly #isIdle: () => boolean;
  #updates: string[] = [];
  /** The serial of the last update that was dropped, and of the last that the link has read. */
  #confirmed = 0;
  #read = 0;
  /** The fields that end the link, as JSON. */
  #ending: string | undefined = undefined;
  #wake: (() => void) | undefined = undefined;

  /** @param isIdle Returns whether the session has nothing left to send. */
  constructor(isIdle: () => boolean) {
    this.#isIdle = isIdle;
  }

  get lastSerial(): number {
    return this.#confirmed + this.#updates.length;
  }

  get isFull(): boolean {
    return this.size >= WINDOW.value;
  }

  /** Whether the link was ended on purpose, and not cut. */
  get hasEnded(): boolean {
    return this.#ending !== undefined;
  }

  /** Whether the link has ended with an error, after which the client may give up. */
  get hasFailed(): boolean {
    return this.hasEnded && this.#ending !== LAST;
  }

  /** Whether a client that has the updates up to this serial can continue without a gap. */
  canContinue(received: number): boolean {
    return received >= this.#confirmed && received <= this.lastSerial;
  }

  push(id: number, text: string): void {
    const update = `[${this.lastSerial + 1},${id},${text}]`;
    this.#updates.push(update);
    this.size += update.length;
    this.wake();
  }

  /** Drops what the client has, and gives the rest to a new link. */
  attach(received: number): void {
    for (const { length } of this.#updates.splice(0, received - this.#confirmed)) this.size -= length;
    this.#confirmed = this.#read = received;
    this.link++;
    this.#ending = undefined;
    this.wake();
  }

  /** Ends the link after the updates so far. */
  end(error?: Failure): void {
    this.#ending ??= error === undefined ? LAST : `"error":${JSON.stringify(error)}`;
    this.wake();
  }

  /** Makes a waiting `read` return, if need be with a heartbeat. */
  wake(): void {
    this.#wake?.();
    this.#wake = undefined;
  }

  /** Calls `deliver` once, as soon as the link has something to send. Updates of one turn go out together. */
  read(link: number, deliver: (batch: Batch) => void): void {
    const isWaiting = this.#read === this.lastSerial && !this.hasEnded && !this.#isIdle();
    if (link === this.link && isWaiting) this.#wake = () => void RESOLVED.then(() => deliver(this.#take(link)));
    else deliver(this.#take(link));
  }

  #take(link: number): Batch {
    if (link !== this.link) return REPLACED;
    if (this.#isIdle()) this.end();
    const updates = this.#updates.slice(this.#read - this.#confirmed);
    this.#read += updates.length;
    const ending = this.#ending === undefined ? '' : `,${this.#ending}`;
    return [`{"updates":[${updates.join()}]${ending}}`, this.hasEnded];
  }
}
