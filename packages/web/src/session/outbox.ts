/** The updates of a session that its client has not confirmed, and the one link that may read them. */

import { assert } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Failure } from '../contract.ts';
import type { BufferedBytes } from '../server/quotas.ts';

/** A session's streams wait while the client has not confirmed this many characters of updates. */
export const WINDOW: Threshold = threshold('web.outbox.window', 2 ** 19, [256, 2_048]);
/** Above this percentage of the budget, a session has a small window, and ends its link to get a confirmation. */
const TIGHT_PERCENT = threshold('web.outbox.tightPercent', 50, [0]);
const TIGHT_WINDOW = threshold('web.outbox.tightWindow', 2 ** 13, [256]);
/** The share of the budget that an update takes once its text has been dropped. */
const DROPPED_BYTES = 64;

export interface Update {
  readonly id: number;
  /** Empty once it has been dropped. */
  text: string;
  /** Whether it is a value of a stream, which needs a permission. */
  isValue: boolean;
  readonly cursor: string | undefined;
}

interface Owner {
  readonly userId: string;
  /** Whether the session has nothing left to send. */
  readonly isIdle: boolean;
  /** Whether the link may carry the values of this stream. */
  maySend(id: number): boolean;
}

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
  readonly #owner: Owner;
  #budget: BufferedBytes | undefined;
  #charged = 0;
  #isTight = false;
  readonly #updates: Update[] = [];
  /** The serial of the last update that the client has confirmed, and of the last that the link has read. */
  #confirmed = 0;
  #read = 0;
  /** The fields that end the link, as JSON. */
  #ending: string | undefined = undefined;
  #wake: (() => void) | undefined = undefined;

  constructor(owner: Owner, budget: BufferedBytes) {
    this.#owner = owner;
    this.#budget = budget;
  }

  get lastSerial(): number {
    return this.#confirmed + this.#updates.length;
  }

  get isFull(): boolean {
    return this.#isTight || this.size >= WINDOW.value;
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
    return Number.isInteger(received) && received >= this.#confirmed && received <= this.lastSerial;
  }

  push(id: number, text: string, isValue = false, cursor: string | undefined = undefined): void {
    this.#updates.push({ id, text, isValue, cursor });
    this.size += text.length;
    this.charge(text.length);
    this.#isTight ||= this.#exceedsShare();
    this.wake();
  }

  /** Counts bytes towards the budget, or releases them. */
  charge(bytes: number): void {
    this.#charged += bytes;
    assert(this.#charged >= this.size, 'every update to count towards the budget');
    this.#budget?.add(this.#owner.userId, bytes);
  }

  /** Leaves the budget, because the session has ended. */
  release(): void {
    this.#budget?.add(this.#owner.userId, -this.#charged);
    this.#budget = undefined;
  }

  /** Drops the text of these streams' values. Their serials and cursors stay. */
  drop(isAffected: (id: number) => boolean): void {
    for (const update of this.#updates) {
      if (!update.isValue || update.text === '' || !isAffected(update.id)) continue;
      this.size -= update.text.length;
      this.charge(DROPPED_BYTES - update.text.length);
      update.text = '';
    }
    this.wake();
  }

  /** Starts a new link. Returns the updates that the client has confirmed, and the dropped values that it lacks. */
  attach(received: number): Record<'confirmed' | 'missed', readonly Update[]> {
    assert(this.canContinue(received), 'a link to continue without a gap', { received });
    const confirmed = this.#updates.splice(0, received - this.#confirmed);
    for (const { text } of confirmed) this.size -= text.length;
    this.charge(-confirmed.reduce((bytes, { text }) => bytes + (text.length || DROPPED_BYTES), 0));
    assert(this.#updates.length > 0 || this.size === 0, 'an empty outbox to have no size', { size: this.size });
    const missed = this.#updates.filter(({ isValue, text }) => isValue && text === '');
    for (const update of missed) update.isValue = false;
    this.#confirmed = this.#read = received;
    this.link++;
    this.#ending = undefined;
    this.#isTight = this.#exceedsShare();
    this.wake();
    return { confirmed, missed };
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
    const isWaiting = this.#next() === undefined && !this.hasEnded && !this.#owner.isIdle;
    if (link === this.link && isWaiting) this.#wake = () => void RESOLVED.then(() => deliver(this.#take(link)));
    else deliver(this.#take(link));
  }

  #exceedsShare(): boolean {
    return this.size >= TIGHT_WINDOW.value && 100 * (this.#budget?.load(this.#owner.userId) ?? 0) > TIGHT_PERCENT.value;
  }

  /** Returns the link's next update, unless that waits for its stream's check. */
  #next(): Update | undefined {
    const update = this.#updates[this.#read - this.#confirmed];
    return update?.isValue && update.text !== '' && !this.#owner.maySend(update.id) ? undefined : update;
  }

  #take(link: number): Batch {
    if (link !== this.link) return REPLACED;
    const updates: string[] = [];
    for (let update = this.#next(); update !== undefined; update = this.#next()) {
      this.#read++;
      if (update.text !== '') updates.push(`[${this.#read},${update.id},${update.text}]`);
    }
    if (this.#owner.isIdle || (this.#isTight && this.#read === this.lastSerial)) this.end();
    const ending = this.#ending === undefined ? '' : `,${this.#ending}`;
    return [`{"updates":[${updates.join()}]${ending}}`, this.hasEnded];
  }
}
