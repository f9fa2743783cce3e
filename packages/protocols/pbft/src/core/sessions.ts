/**
 * The replicated table of client sessions, which de-duplicates requests and caches replies.
 *
 * A session executes its timestamps in order, each once. A client has at most `sessionsMax` sessions. Removing one
 * raises the client's `nextEpoch` above that session's epoch, so a replayed request can never reopen it.
 *
 * Checkpoints contain the results of writes but no answers to queries, which may differ between correct replicas.
 *
 * @paper Castro & Liskov §4.1, §4.2
 */
import type { ClientRequest } from './batch.ts';
import { legacySessionsMax } from './options.ts';

/** The operation of an `open` request. Clients of release 0.1.0 sent no bytes. */
export const SESSION_VERSION = 2;
/** Closed sessions are removed together, because each removal makes the sessions that are opening start again. */
const CLOSED_MAX = 64;

export interface CachedReply {
  readonly digest: string;
  /** Null while the machine runs, and after a restore unless `isCheckpointed`. */
  result: Uint8Array | null;
  readonly isCheckpointed: boolean;
}

export interface Session {
  readonly epoch: number;
  /** The timestamp that executes next. */
  next: number;
  /** The replies for the timestamps just below `next`, oldest first. */
  readonly replies: CachedReply[];
  isClosed: boolean;
}

export interface ClientSessions {
  /** The lowest epoch that may open a session. */
  nextEpoch: number;
  /** Least recently used first. */
  readonly sessions: Map<string, Session>;
  /**
   * Whether the client has opened a session of `SESSION_VERSION`. A checkpoint of version 1 does not show which results
   * answer queries. All earlier results therefore stay out of checkpoints, whether a replica restored or computed them.
   */
  isUpgraded: boolean;
}

/** @internal */
export type SessionTable = Map<string, ClientSessions>;

/** `early`: an earlier timestamp has not executed. `acknowledged`: the client has the result, and the cache dropped it. */
export type Verdict = 'next' | 'early' | 'executed' | 'acknowledged' | 'expired';

export function sessionOf(table: SessionTable, { client, session }: ClientRequest): Session | undefined {
  return table.get(client)?.sessions.get(session);
}

/** Classifies a request by its position in its session. */
export function verdictOf(table: SessionTable, request: ClientRequest): Verdict {
  const { epoch, timestamp } = request.message;
  const session = sessionOf(table, request);
  if (session === undefined && epoch < (table.get(request.client)?.nextEpoch ?? 0)) return 'expired';
  const next = session?.next ?? 0;
  if (timestamp >= next) return timestamp === next ? 'next' : 'early';
  return cachedReply(table, request) === undefined ? 'acknowledged' : 'executed';
}

export function cachedReply(table: SessionTable, request: ClientRequest): CachedReply | undefined {
  const session = sessionOf(table, request);
  if (session === undefined || request.message.timestamp >= session.next) return undefined;
  return session.replies[request.message.timestamp - session.next + session.replies.length];
}

/**
 * Records that a request executes now. Its result is filled in later through `cachedReply`.
 *
 * @param isAgreed whether all correct replicas compute the same result
 */
export function markExecuted(
  table: SessionTable,
  request: ClientRequest,
  sessionsMax: number,
  isAgreed: boolean,
): void {
  const { epoch, timestamp, acknowledged, mode, operation } = request.message;
  const client = table.get(request.client) ?? { nextEpoch: 0, sessions: new Map<string, Session>(), isUpgraded: false };
  table.set(request.client, client);
  if (mode === 'open' && operation[0] === SESSION_VERSION) client.isUpgraded = true;
  const session = client.sessions.get(request.session) ?? { epoch, next: 0, replies: [], isClosed: false };
  client.sessions.delete(request.session);
  client.sessions.set(request.session, session);
  session.next = timestamp + 1;
  session.isClosed = mode === 'close';
  session.replies.push({ digest: request.digest, result: null, isCheckpointed: isAgreed && client.isUpgraded });
  while (session.replies.length > session.next - acknowledged) session.replies.shift();
  const limit = client.isUpgraded ? sessionsMax : legacySessionsMax(sessionsMax);
  if (session.isClosed || client.sessions.size > limit) removeSessions(client, limit);
}

/** Removes the closed sessions if there are many or the table is full, and then the least recently used ones. */
function removeSessions(client: ClientSessions, limit: number): void {
  const { sessions } = client;
  const remove = ([name, { epoch }]: [string, Session]): void => {
    sessions.delete(name);
    client.nextEpoch = Math.max(client.nextEpoch, epoch + 1);
  };
  const closed = [...sessions].filter(([, { isClosed }]) => isClosed);
  if (closed.length > CLOSED_MAX || sessions.size > limit) closed.forEach(remove);
  for (const oldest of sessions) {
    if (sessions.size <= limit) break;
    remove(oldest);
  }
}

/** Checkpoints of version 1 lack the last element of both kinds of row. */
type SessionRow = [
  name: string,
  epoch: number,
  next: number,
  replies: [string, Uint8Array | null][],
  isClosed?: boolean,
];
export type SessionRows = [client: string, nextEpoch: number, sessions: SessionRow[], isUpgraded?: boolean][];

/** Converts the table to arrays for a checkpoint. Equal execution histories give equal rows. */
export function rowsOf(table: SessionTable): SessionRows {
  // The flags are missing from the state in a system snapshot of release 0.1.0.
  return [...table].map(([client, { nextEpoch, sessions, isUpgraded = false }]) => [
    client,
    nextEpoch,
    [...sessions].map(([name, { epoch, next, replies, isClosed = false }]) => [
      name,
      epoch,
      next,
      replies.map(({ digest, result, isCheckpointed }) => [digest, isCheckpointed ? result : null]),
      isClosed,
    ]),
    isUpgraded,
  ]);
}

export function tableOf(rows: SessionRows): SessionTable {
  return new Map(
    rows.map(([client, nextEpoch, sessionRows, isUpgraded = false]) => {
      const sessions = new Map<string, Session>();
      for (const [name, epoch, next, replyRows, isClosed = false] of sessionRows) {
        // Results are copied so that they do not keep the whole checkpoint in memory.
        const replies = replyRows.map(([digest, result]) => ({
          digest,
          result: result && new Uint8Array(result),
          isCheckpointed: isUpgraded && result !== null,
        }));
        sessions.set(name, { epoch, next, replies, isClosed });
      }
      return [client, { nextEpoch, sessions, isUpgraded }];
    }),
  );
}
