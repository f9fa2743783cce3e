/** The updates of a session that its client has not confirmed, and the one link that may read them. */

import { assert } from '@troupe/protocol';
import { type Threshold, threshold } from '@troupe/protocol/internal';
import type { Failure } from '../contract.ts';
import type { Batch } from '../server/link.ts';
import type { BufferedBytes } from '../server/quotas.ts';
import type { Serialized } from '../server/source.ts';
import type { Permission } from './permission.ts';

/** A session's streams wait while the client has not confirmed this many characters of updates. */
export const WINDOW: Threshold = threshold('web.outbox.window', 2 ** 19, [256, 2_048]);
/** Above this percentage of the budget, a session has a small window, and ends its link to get a confirmation. */
const TIGHT_PERCENT = threshold('web.outbox.tightPercent', 50, [0]);
const TIGHT_WINDOW = threshold('web.outbox.tightWindow', 2 ** 13, [256]);
/** The share of the budget that an update takes if its text is shared or has been dropped. */
const UPDATE_BYTES = 128;

export interface Update {
  readonly id: number;
  /** Its text is empty once it has been dropped. */
  content: Serialized;
  /** The characters that it takes of the window. */
  size: number;
  /** Set if its text was dropped because the link has read a value that replaces it. */
  isObsolete: boolean;
  /** Set for the value of a stream. */
  permission: Permission | undefined;
}

interface Owner {
  readonly userId: string;
  /** Whether the session has nothing left to send. */
  readonly isIdle: boolean;
  readonly grantor: string;
}

const RESOLVED = Promise.resolve();
const LAST = '"isLast":true';
const REPLACED: Batch = [`{${LAST}}`, true];

export class UnconfirmedUpdates {
  /** The characters of all updates, including obsolete ones, which the client counts too. */
  size = 0;
  /** Counts the links. Only the last may read. */
  link = 0;
  readonly #owner: Owner;
  #budget: BufferedBytes | undefined;
  #charged = 0;
  #isTight = false;
  readonly #updates: Update[] = [];
  /** The last value of each view that the link has read. */
  readonly #latest = new Map<number, Update>();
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

  push(id: number, content: Serialized, permission?: Permission): void {
    const { text, bytes } = content;
    this.#updates.push({ id, content, size: text.length, isObsolete: false, permission });
    this.size += text.length;
    if (this.#budget !== undefined && content.holders++ > 0) this.#budget.shared += bytes - UPDATE_BYTES;
    if (this.#exceedsShare(this.charge(bytes))) this.#isTight = true;
    this.wake();
  }

  /** Counts bytes towards the budget, or releases them. Returns the budget's load. */
  charge(bytes: number): number {
    this.#charged += bytes;
    assert(this.#charged >= 0, 'an outbox to release no more than it has charged');
    return this.#budget?.add(this.#owner.userId, bytes) ?? 0;
  }

  /** Leaves the budget, because the session has ended. */
  release(): void {
    for (const { content } of this.#updates) this.#unshare(content);
    this.#budget?.add(this.#owner.userId, -this.#charged);
    this.#budget = undefined;
  }

  /** Drops the text of these streams' values. Their serials and cursors stay. */
  drop(isAffected: (id: number) => boolean): void {
    for (const update of this.#updates) {
      if (update.permission === undefined || !isAffected(update.id)) continue;
      this.#dropText(update);
      this.#leaveWindow(update);
    }
    this.wake();
  }

  /** Starts a new link. Returns the updates that the client has confirmed, and the dropped values that it lacks. */
  attach(received: number): Record<'confirmed' | 'missed', readonly Update[]> {
    assert(this.canContinue(received), 'a link to continue without a gap', { received });
    const confirmed = this.#updates.splice(0, received - this.#confirmed);
    const load = this.charge(confirmed.reduce((bytes, { content }) => bytes - this.#unshare(content), 0));
    // The new link does not send obsolete values, so they would never make the client confirm.
    for (const update of [...confirmed, ...this.#updates.filter(({ isObsolete }) => isObsolete)])
      this.#leaveWindow(update);
    this.#latest.clear();
    assert(this.#updates.length > 0 || this.size === 0, 'an empty outbox to have no size', { size: this.size });
    const missed = this.#updates.filter(
      ({ permission, content, isObsolete }) => permission !== undefined && content.text === '' && !isObsolete,
    );
    for (const update of missed) update.permission = undefined;
    this.#confirmed = this.#read = received;
    this.link++;
    this.#ending = undefined;
    this.#isTight = this.#exceedsShare(load);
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

  #leaveWindow(update: Update): void {
    this.size -= update.size;
    update.size = 0;
  }

  #dropText(update: Update): void {
    this.charge(UPDATE_BYTES - this.#unshare(update.content));
    update.content = { cursor: update.content.cursor, text: '', bytes: UPDATE_BYTES, holders: 1 };
  }

  /** Returns the bytes that were charged for it. */
  #unshare(content: Serialized): number {
    if (this.#budget !== undefined && --content.holders > 0) this.#budget.shared -= content.bytes - UPDATE_BYTES;
    return content.bytes;
  }

  /** Only the last value of a view needs to be sent again. */
  #replaceWith(update: Update): void {
    const earlier = this.#latest.get(update.id);
    this.#latest.set(update.id, update);
    if (earlier === undefined) return;
    earlier.isObsolete = true;
    this.#dropText(earlier);
  }

  #exceedsShare(load: number): boolean {
    return 100 * load > TIGHT_PERCENT.value && this.size >= TIGHT_WINDOW.value;
  }

  /** Returns the link's next update, unless that waits for its stream's check. */
  #next(): Update | undefined {
    const update = this.#updates[this.#read - this.#confirmed];
    return update?.permission?.isGranted(this.#owner.grantor) === false && update.content.text !== ''
      ? undefined
      : update;
  }

  #take(link: number): Batch {
    if (link !== this.link) return REPLACED;
    let updates = '';
    for (let update = this.#next(); update !== undefined; update = this.#next()) {
      this.#read++;
      if (update.content.text !== '') updates += `${updates && ','}[${this.#read},${update.id},${update.content.text}]`;
      if (update.content.replaces) this.#replaceWith(update);
    }
    if (this.#owner.isIdle || (this.#isTight && this.#read === this.lastSerial)) this.end();
    const ending = this.#ending === undefined ? '' : `,${this.#ending}`;
    return [`{"updates":[${updates}]${ending}}`, this.hasEnded];
  }
}
