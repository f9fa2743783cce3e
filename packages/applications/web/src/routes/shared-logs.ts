/**
 * Reads the event logs of one route for all of their followers. Followers at the same cursor share a read and its item,
 * so an event is decoded and serialized once. A follower that is far behind reads alone until it has caught up.
 */

import type { SavedEvent } from '@troupe/entity';
import { threshold } from '@troupe/protocol/internal';
import type { Item } from '../contract.ts';
import { serializeOnce } from '../server/source.ts';

/** The latest events that are kept for the slower followers of a log. */
const RECENT_MAX = threshold('web.shared-logs.recentMax', 64, [1, 2]);
/** The memory of those events in all logs of a route, in bytes. The oldest is forgotten first. */
const RECENT_BYTES_MAX = threshold('web.shared-logs.recentBytesMax', 2 ** 22, [1, 1_024]);

type Events = AsyncIterableIterator<SavedEvent<unknown>>;

interface Reader {
  readonly events: Events;
  /** The cursor of its last event. */
  cursor: string | undefined;
  /** A reader reports its error only once. */
  hasFailed?: true;
  /** It is closed when the last follower has left it. */
  followers: number;
}

interface Read {
  readonly reader: Reader;
  item: Item | undefined;
  error: unknown;
  readonly waiters: Set<() => void>;
}

interface Log {
  followers: number;
  /** Reads by the cursor that they follow. */
  readonly pending: Map<string | undefined, Read>;
  readonly recent: Map<string | undefined, Read>;
}

interface Kept {
  readonly log: Log;
  readonly after: string;
  readonly bytes: number;
}

export class SharedLogs {
  readonly #open: (key: string, after: string | undefined) => Events;
  readonly #logs = new Map<string, Log>();
  /** The recent reads of all logs, oldest first. */
  readonly #kept = new Map<Read, Kept>();
  #keptBytes = 0;

  constructor(open: (key: string, after: string | undefined) => Events) {
    this.#open = open;
  }

  /** @param findStart Resolves with the cursor after which to begin. */
  async *follow(key: string, signal: AbortSignal, findStart: () => Promise<string | undefined>): AsyncGenerator<Item> {
    const start = await findStart();
    // A client that is cut off before the first event must resume here, and not look for its start again.
    yield { cursor: start };
    const log: Log = this.#logs.get(key) ?? { followers: 0, pending: new Map(), recent: new Map() };
    this.#logs.set(key, log);
    log.followers++;
    let held: Reader | undefined;
    let wake = (): void => {};
    const abort = (): void => wake();
    signal.addEventListener('abort', abort);
    try {
      for (let after = start; !signal.aborted;) {
        const read: Read = log.recent.get(after) ?? log.pending.get(after) ?? this.#read(key, log, after, held);
        // The reader of a recent event may have been closed.
        if (read.reader !== held && (read.item === undefined || read.reader.followers > 0)) {
          read.reader.followers++;
          leave(log, held);
          held = read.reader;
        }
        if (read.item === undefined) {
          await new Promise<void>((resolve) => read.waiters.add((wake = resolve)));
          read.waiters.delete(wake);
        }
        if (signal.aborted) return;
        if (read.item === undefined) throw read.error;
        after = read.item.cursor;
        yield read.item;
      }
    } finally {
      signal.removeEventListener('abort', abort);
      leave(log, held);
      if (--log.followers === 0) {
        this.#logs.delete(key);
        this.#forget(log.recent.values());
      }
    }
  }

  #read(key: string, log: Log, after: string | undefined, held: Reader | undefined): Read {
    const reader =
      held !== undefined && held.cursor === after && !held.hasFailed
        ? held
        : { events: this.#open(key, after), cursor: after, followers: 0 };
    const read: Read = { reader, item: undefined, error: undefined, waiters: new Set() };
    const settle = (): void => {
      if (log.pending.get(after) === read) log.pending.delete(after);
      for (const wake of read.waiters) wake();
    };
    log.pending.set(after, read);
    reader.events.next().then(
      ({ done, value }) => {
        if (done) return;
        read.item = { value: [value], cursor: (reader.cursor = value.cursor) };
        // Which event is the oldest can change, so a read without a cursor is not kept.
        if (after !== undefined && log.followers > 1) this.#keep(log, after, read);
        settle();
      },
      (error: unknown) => {
        read.error = error;
        reader.hasFailed = true;
        // The log may have been erased.
        this.#forget(log.recent.values());
        settle();
      },
    );
    return read;
  }

  #keep(log: Log, after: string, read: Read): void {
    if (log.recent.has(after)) return;
    try {
      // The event is in memory as a value and as text.
      const bytes = 2 * serializeOnce(read.item as Item).bytes;
      this.#kept.set(read, { log, after, bytes });
      this.#keptBytes += bytes;
    } catch {
      // Each follower gets this error when it serializes the event.
      return;
    }
    if (log.recent.set(after, read).size > RECENT_MAX.value) this.#forget(log.recent.values().take(1));
    while (this.#keptBytes > RECENT_BYTES_MAX.value) this.#forget(this.#kept.keys().take(1));
  }

  #forget(reads: Iterable<Read>): void {
    for (const read of reads) {
      const { log, after, bytes } = this.#kept.get(read) as Kept;
      this.#kept.delete(read);
      this.#keptBytes -= bytes;
      log.recent.delete(after);
    }
  }
}

function leave(log: Log, reader: Reader | undefined): void {
  if (reader === undefined || --reader.followers > 0) return;
  if (log.pending.get(reader.cursor)?.reader === reader) log.pending.delete(reader.cursor);
  void reader.events.return?.();
}
