/** A client's calls and streams in the order in which they were made, and what its session knows of each. */

import { decode, type Failure, FRAME_OPERATIONS_MAX, type Operation, type SessionUpdate } from '../contract.ts';
import { PendingCall } from './pending-call.ts';
import type { Reader } from './reader.ts';
import { backoff, lost, type RequestFailure } from './transport.ts';

export interface Entry {
  /** It changes if other operations are sent first. */
  id: number;
  readonly task: PendingCall | Reader;
  isAccepted: boolean;
  /** Whether a frame of this session may have delivered it. */
  mayBeAccepted: boolean;
  /** Whether the last frame listed the stream as paused. */
  isPaused: boolean;
  /** Whether a later call to the stream's key has ended. Its answer can arrive before the stream's first update. */
  hasLaterCall?: true;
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
  add(task: PendingCall | Reader): void {
    const known = this.#readers.get(task as Reader) as Partial<Entry> | undefined;
    if (known !== undefined) {
      if (known.isPaused) this.#onChange(true);
      return;
    }
    const id = ++this.#lastId;
    const entry: Entry = { id, task, isAccepted: false, mayBeAccepted: false, isPaused: false };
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

  get unacceptedCalls(): Entry[] {
    return this.unaccepted.filter(({ task }) => task instanceof PendingCall);
  }

  inGroup(group: string | undefined): Entry[] {
    return [...this.entries.values()].filter(({ task }) => task.request.group === group);
  }

  /** Returns the oldest entries of one group that are not accepted, as many as fit in a frame. */
  batch(charactersMax: number): Entry[] {
    for (const call of this.calls) if (call.timeLeft <= 0) call.expire();
    const entries = this.#leadingGroup().slice(0, FRAME_OPERATIONS_MAX);
    let characters = 0;
    const end = entries.findIndex(({ task }, index) => {
      const { input, key } = task.request;
      return (characters += input.length + key.length + 200) > charactersMax && index > 0;
    });
    return end < 0 ? entries : entries.slice(0, end);
  }

  /**
   * Returns the unaccepted entries of the oldest one's group, and moves the others behind them. Two groups may lead to
   * one entity, so no entry passes another with the same key.
   */
  #leadingGroup(): Entry[] {
    const { unaccepted } = this;
    const leading: Entry[] = [];
    const movedKeys = new Set<string>();
    for (const entry of unaccepted) {
      const { group, key } = entry.task.request;
      if (group === unaccepted[0]?.task.request.group && !movedKeys.has(key)) leading.push(entry);
      else {
        movedKeys.add(key);
        this.entries.delete(entry.id);
        this.entries.set((entry.id = ++this.#lastId), entry);
      }
    }
    return leading;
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
export function operationOf({ id, task }: Entry): string {
  const { input, ...request } = task.request;
  const timeout = task instanceof PendingCall ? Math.max(task.timeLeft, 0) : undefined;
  const fields: Omit<Operation, 'input'> = { id, ...request, isRepeat: task.isRepeat, timeout };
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
