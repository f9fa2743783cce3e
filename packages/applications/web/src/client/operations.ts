/** A client's calls and streams in the order in which they were made, and what its session knows of each. */

import { decode, type Failure, FRAME_OPERATIONS_MAX, type Operation, type SessionUpdate } from '../contract.ts';
import { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { backoff, lost, type RequestFailure } from './transport.ts';
import { areSame } from './users.ts';

export interface Entry {
  readonly id: number;
  readonly task: PendingCall | Reader;
  isAccepted: boolean;
  /** Whether a frame of this session may have delivered it. */
  mayBeAccepted: boolean;
  /** Whether the last frame listed the stream as paused. */
  isPaused: boolean;
  /** Whether a later call to the stream's key has ended. Its answer can arrive before the stream's first update. */
  hasLaterCall?: true;
  /** The headers of a call's next attempt. At first, they are those that it was made with. */
  headers: Headers | undefined;
  /** Whether a request has had the call's headers. */
  isSpent?: true;
  /** Set by a renewal: the headers that are left to try before a rejection ends the call. */
  fallbacks?: Headers[] | undefined;
  /** Whether a frame may have left as the call's user. From then on the call names `user`, if that is known. */
  isTried: boolean;
  user: string | undefined;
  /** Whether the call has had to wait before the gateway named its user, so that a cookie may have changed. */
  isDelayed?: true;
}

const UNDECODABLE: Failure = {
  code: 'TROUPE_WEB_INTERNAL',
  kind: 'failed',
  message: 'A value from the gateway cannot be decoded. Upgrade the gateway and its client.',
};

export class Operations {
  readonly entries: Map<number, Entry> = new Map();
  /** The ids that the session has yet to learn have been given up. */
  readonly closed: Set<number> = new Set();
  /** The entry of each stream, or the timer that opens it again. */
  readonly #readers = new Map<Reader, Entry | (() => void)>();
  readonly #onChange: (isUrgent: boolean) => void;
  #lastId = 0;

  /** @param onChange Receives whether the session must be sent a frame. */
  constructor(onChange: (isUrgent: boolean) => void) {
    this.#onChange = onChange;
  }

  /** Whether there is no operation, and none that waits to be closed or opened again. */
  get isEmpty(): boolean {
    return this.entries.size + this.#readers.size + this.closed.size === 0;
  }

  get readers(): Reader[] {
    return [...this.entries.values()].flatMap(({ task }) => (task instanceof PendingCall ? [] : [task]));
  }

  get calls(): PendingCall[] {
    return [...this.entries.values()].flatMap(({ task }) => (task instanceof PendingCall ? [task] : []));
  }

  get unaccepted(): Entry[] {
    return [...this.entries.values()].filter(({ isAccepted }) => !isAccepted);
  }

  /** Also called whenever a reader has run out of values. */
  add(task: PendingCall | Reader, headers?: Headers, knownUser?: string): void {
    const known = this.#readers.get(task as Reader) as Partial<Entry> | undefined;
    if (known !== undefined) {
      if (known.isPaused) this.#onChange(true);
      return;
    }
    const id = ++this.#lastId;
    const user = (task instanceof PendingCall ? task.user : undefined) ?? knownUser;
    const flags = { isAccepted: false, mayBeAccepted: false, isPaused: false };
    const entry: Entry = { id, task, ...flags, headers, isTried: user !== undefined, user };
    this.entries.set(id, entry);
    if (task instanceof PendingCall) task.onSettled = () => this.#onSettled(entry);
    else this.#readers.set(task, entry);
    this.#onChange(true);
  }

  remove(reader: Reader): void {
    const known = this.#readers.get(reader);
    this.#readers.delete(reader);
    if (typeof known === 'function') known();
    else if (known !== undefined) this.#drop(known);
  }

  /** Removes an entry that continues in another session. Returns false if it has ended. */
  evict(entry: Entry): boolean {
    const { id, task, mayBeAccepted } = entry;
    if (!this.entries.has(id)) return false;
    task.isRepeat ||= mayBeAccepted;
    if (task instanceof PendingCall) {
      task.isSent = false;
      this.#drop(entry);
    } else this.remove(task);
    return true;
  }

  get acceptedCalls(): Entry[] {
    return [...this.entries.values()].filter(({ task, isAccepted }) => isAccepted && task instanceof PendingCall);
  }

  get unacceptedCalls(): Entry[] {
    return this.unaccepted.filter(({ task }) => task instanceof PendingCall);
  }

  /** Returns the oldest entries that are not accepted, as many as fit in a frame and can share its headers. */
  batch(charactersMax: number, current: Headers): [Entry[], Headers] {
    for (const call of this.calls) if (call.timeLeft <= 0) call.expire();
    const [first] = this.unacceptedCalls;
    const headers = first?.headers ?? current;
    const entries = this.unaccepted.slice(0, FRAME_OPERATIONS_MAX);
    let characters = 0;
    const end = entries.findIndex((entry, index) => {
      const { input, key } = entry.task.request;
      if ((characters += input.length + key.length + 200) > charactersMax && index > 0) return true;
      // Earlier streams go with the first call. As another user, they would take the session from it again and again.
      return entry.id > (first?.id ?? Infinity) && !areSame(entry.headers ?? current, headers);
    });
    return [end < 0 ? entries : entries.slice(0, end), areSame(headers, current) ? current : headers];
  }

  /** Returns the ids of the streams whose readers are full. */
  pause(): number[] {
    const ids: number[] = [];
    for (const entry of this.entries.values())
      if ((entry.isPaused = (entry.task as Reader).isFull === true)) ids.push(entry.id);
    return ids;
  }

  deliver([, id, encoded, { isError, mustConfirm, ...item }]: SessionUpdate): void {
    const entry = this.entries.get(id);
    if (entry === undefined) return;
    const { task } = entry;
    let value: [unknown] | undefined;
    try {
      value = encoded === null ? undefined : decode(encoded);
    } catch (cause) {
      return this.end(entry, { ...UNDECODABLE, cause });
    }
    if (isError || item.isDone) entry.mayBeAccepted = false;
    if (mustConfirm && this.#hasSuccessor(entry)) this.#onChange(true);
    if (isError) this.#onError(entry, value?.[0] as Failure);
    else if (task instanceof PendingCall) task.resolve(value?.[0]);
    else if (item.isDone) this.end(entry);
    else {
      // Values that follow could be lost with the session.
      task.isRepeat = true;
      task.receive({ ...item, ...(value && { value }) });
      if (task.isFull && !entry.isPaused) this.#onChange(true);
    }
  }

  end({ task }: Entry, failure?: RequestFailure): void {
    if (task instanceof PendingCall) return task.reject(failure as RequestFailure);
    this.remove(task);
    task.end(failure?.kind === 'outcome-unknown' ? lost(failure.cause) : failure);
  }

  /** Forgets what the session has accepted, because it is gone. */
  restart(): void {
    const called = new Set<string>();
    this.closed.clear();
    for (const entry of [...this.entries.values()].reverse()) {
      const { task, mayBeAccepted } = entry;
      const { verb, key } = task.request;
      // A follow that has delivered nothing has missed nothing, unless a later call has made its handler send.
      if (mayBeAccepted && (verb !== 'follow' || entry.hasLaterCall || called.has(key))) task.isRepeat = true;
      if (task instanceof PendingCall) {
        if (mayBeAccepted) called.add(key);
        task.isSent = false;
      }
      entry.isAccepted = entry.mayBeAccepted = false;
    }
  }

  #hasSuccessor({ id, task }: Entry): boolean {
    for (const other of this.entries.values())
      if (other.id > id && other.task.request.key === task.request.key) return true;
    return false;
  }

  #onError(entry: Entry, failure: Failure): void {
    const { task } = entry;
    if (task instanceof PendingCall) {
      task.isSent = false;
      return task.reject(failure);
    }
    // The server may still count a stream's last session, so only a new stream fails at the limit.
    const isOverLimit = failure.code === 'TROUPE_WEB_OVERLOADED' && !task.hasConnected;
    if (!failure.isRetryable || task.request.verb !== 'follow' || isOverLimit) return this.end(entry, failure);
    this.remove(task);
    // The stream loses its position in the order, so it can miss values that later calls cause.
    task.isRepeat = true;
    task.report('reconnecting');
    const timer = setTimeout(() => this.#readers.delete(task) && this.add(task), backoff(task.failures++));
    this.#readers.set(task, () => clearTimeout(timer));
  }

  #onSettled(call: Entry): void {
    const { key } = call.task.request;
    for (const each of this.#readers.values())
      if (typeof each !== 'function' && each.mayBeAccepted && each.id < call.id && each.task.request.key === key)
        each.hasLaterCall = true;
    this.#drop(call);
  }

  #drop({ id, mayBeAccepted }: Entry): void {
    if (!this.entries.delete(id)) return;
    if (mayBeAccepted) this.closed.add(id);
    this.#onChange(mayBeAccepted);
  }
}

/** Returns an `Operation` as JSON. */
export function operationOf({ id, task }: Entry, user: string | undefined): string {
  const { input, ...request } = task.request;
  const timeout = task instanceof PendingCall ? Math.max(task.timeLeft, 0) : undefined;
  const fields: Omit<Operation, 'input'> = { id, ...request, isRepeat: task.isRepeat, timeout, user };
  return `${JSON.stringify(fields).slice(0, -1)},"input":${input}}`;
}

/** Marks entries as possibly delivered. Returns the function that takes this back. */
export function markSent(entries: readonly Entry[]): () => void {
  const unsent = entries.filter(({ mayBeAccepted }) => !mayBeAccepted);
  const mark = (isSent: boolean): void => {
    for (const entry of unsent) {
      entry.mayBeAccepted = isSent;
      if (entry.task instanceof PendingCall) entry.task.isSent = isSent;
    }
  };
  mark(true);
  return () => mark(false);
}
