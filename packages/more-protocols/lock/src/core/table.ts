/**
 * A table of locks as a replicated state machine. Each key has a FIFO queue of claims, and the first claim holds the
 * lock. Every claim expires by log time unless its client repeats a request. One counter issues all fencing tokens, so
 * a free key needs no state.
 *
 * @paper Burrows: The Chubby lock service (OSDI 2006), §2.4, where fencing tokens are called sequencers
 */
import { TroupeError } from '@troupe/protocol';
import type { StateMachine } from '@troupe/state-machine';
import { PageReader, type PageWriter, pagedSnapshots } from '@troupe/state-machine/internal';
import type { Absent, Busy, Claim, Granted, Holder, Released } from './backend.ts';

/** A request to a lock server. `renew` also makes `token` the claim's token, and the minimum of the counter. */
export type LockCommand =
  | ({ readonly kind: 'acquire' } & Claim)
  | { readonly kind: 'renew'; readonly key: string; readonly id: string; readonly ttl: number; readonly token: number }
  | { readonly kind: 'release'; readonly key: string; readonly id: string }
  | { readonly kind: 'info'; readonly key: string };

/** The result of a `LockCommand`. */
export type LockResult = Granted | Busy | Released | Holder | Absent;

/** Asks for up to `limit` locks whose key contains `search`. The answer has one `LockListing` as JSON for each. */
export interface LockListQuery {
  readonly search: string;
  readonly limit: number;
}

/** A lock as of the table's last command. A claim that has expired since is still listed. */
export interface LockListing {
  readonly key: string;
  readonly token: number;
  /** The details of the holder, followed by those of the first waiting claims. */
  readonly claims: readonly string[];
  readonly waiting: number;
}

/** A query of the table: keys whose holders the caller wants to know, or a request for a listing. */
export type LockQuery = readonly string[] | LockListQuery;

interface Entry {
  readonly id: string;
  readonly details: string;
  expiresAt: number;
  /** 0 while the claim waits. */
  token: number;
  acquiredAt: number;
}

/** The state of `lockTable`. */
export interface LockTable {
  lastToken: number;
  /** The log time of the next removal of expired claims from all keys. */
  sweepAt: number;
  readonly queues: Map<string, Entry[]>;
}

const FORMAT = 'locks 1';
const SWEEP_INTERVAL = 10_000;
/** A listing reads at most this many keys, and this many claims of each. */
const LISTING_MAX = { keys: 10_000, claims: 9 } as const;
const ABSENT: Absent = { kind: 'absent' };
const RELEASED: Released = { kind: 'released' };

/**
 * The lock table. One tick of log time must be one millisecond. A query lists keys, and its answer lists the ids of the
 * claims that hold them. `info` is a command, because only commands see log time.
 */
export const lockTable: StateMachine<LockTable, LockCommand, LockQuery, LockResult, readonly string[]> = {
  version: FORMAT,
  create: () => ({ lastToken: 0, sweepAt: 0, queues: new Map() }),
  apply(table, command, { time }) {
    if (time >= table.sweepAt) {
      table.sweepAt = time + SWEEP_INTERVAL;
      for (const key of table.queues.keys()) liveQueue(table, key, time);
    }
    const queue = liveQueue(table, command.key, time);
    if (command.kind === 'acquire') return acquire(table, queue, command, time);
    const [holder] = queue;
    if (holder === undefined) return ABSENT;
    switch (command.kind) {
      case 'renew':
        if (holder.id !== command.id) return ABSENT;
        holder.expiresAt = time + command.ttl;
        holder.token = command.token;
        table.lastToken = Math.max(table.lastToken, command.token);
        return { kind: 'granted', token: holder.token, ttl: command.ttl };
      case 'release': {
        const rest = queue.filter(({ id }) => id !== command.id);
        if (rest.length === queue.length) return ABSENT;
        store(table, command.key, rest, time);
        return RELEASED;
      }
      case 'info': {
        const { token, details, acquiredAt, expiresAt } = holder;
        return { kind: 'holder', token, details, age: time - acquiredAt, remaining: expiresAt - time };
      }
    }
  },
  query: (table, query) =>
    'search' in query ? list(table, query) : query.flatMap((key) => table.queues.get(key)?.[0]?.id ?? []),
  ...pagedSnapshots(writeTable, readTable),
  /** A holder may still be working, so it keeps its lock until that expires. Waiting claims have lost their callers. */
  raiseCounters(table, margin, raise = (counter) => counter + margin) {
    table.lastToken = raise(table.lastToken);
    for (const queue of table.queues.values()) queue.splice(1);
  },
};

function list({ queues }: LockTable, { search, limit }: LockListQuery): string[] {
  const keys = new Set(queues.has(search) ? [search] : []);
  for (const key of queues.keys().take(LISTING_MAX.keys)) if (keys.size < limit && key.includes(search)) keys.add(key);
  return [...keys].map((key) => {
    const queue = queues.get(key) as Entry[];
    const claims = queue.slice(0, LISTING_MAX.claims).map(({ details }) => details);
    const listing: LockListing = { key, token: (queue[0] as Entry).token, claims, waiting: queue.length - 1 };
    return JSON.stringify(listing);
  });
}

function acquire(table: LockTable, queue: Entry[], claim: Claim, time: number): Granted | Busy {
  const { key, id, ttl, details, waits } = claim;
  let index = queue.findIndex((entry) => entry.id === id);
  if (index === -1) {
    if (!waits && queue.length > 0) return busyUntil(queue[0] as Entry, time);
    index = queue.push({ id, details, expiresAt: 0, token: 0, acquiredAt: 0 }) - 1;
    store(table, key, queue, time);
  }
  const entry = queue[index] as Entry;
  entry.expiresAt = time + ttl;
  return index === 0 ? { kind: 'granted', token: entry.token, ttl } : busyUntil(queue[index - 1] as Entry, time);
}

function busyUntil({ expiresAt }: Entry, time: number): Busy {
  return { kind: 'busy', retryAfter: expiresAt - time + 1 };
}

/** Returns the queue of a key, after removing its expired claims. */
function liveQueue(table: LockTable, key: string, time: number): Entry[] {
  const queue = table.queues.get(key) ?? [];
  const isLive = ({ expiresAt }: Entry): boolean => expiresAt >= time;
  return queue.every(isLive) ? queue : store(table, key, queue.filter(isLive), time);
}

/** Stores a queue, and grants the lock to its first claim. */
function store(table: LockTable, key: string, queue: Entry[], time: number): Entry[] {
  const [first] = queue;
  if (first === undefined) table.queues.delete(key);
  else table.queues.set(key, queue);
  if (first?.token === 0) {
    first.token = ++table.lastToken;
    first.acquiredAt = time;
  }
  return queue;
}

function* writeTable({ queues, ...fields }: LockTable, writer: PageWriter): Generator<void, void, void> {
  // Commands change queues and their entries in place.
  const copies = Array.from(queues, ([key, queue]) => [key, queue.map((entry) => ({ ...entry }))] as const);
  writer.plain.beginArray(2);
  writer.write(FORMAT);
  writer.beginObject(fields, 'queues');
  writer.plain.beginMap(copies.length);
  for (const [key, queue] of copies) {
    writer.write(key);
    writer.write(queue);
    if (writer.isPageOver()) yield;
  }
}

function* readTable(data: Uint8Array): Generator<void, LockTable, void> {
  const reader = new PageReader(data);
  reader.beginArray();
  const format = reader.read();
  if (format !== FORMAT) {
    const message = `Cannot restore the lock table: the snapshot has the format '${format}', not '${FORMAT}'. Use the version of Troupe that wrote it.`;
    throw new TroupeError('TROUPE_RAFT_SNAPSHOT_MALFORMED', message);
  }
  const fields = reader.beginObject<Omit<LockTable, 'queues'>>('queues');
  const queues = yield* reader.readMap<Entry[]>();
  reader.end();
  return { ...fields, queues };
}
