/**
 * The replicated table of client sessions, which de-duplicates requests and caches replies.
 *
 * A session executes its timestamps in order, each once. A client has at most `sessionsMax` sessions. Evicting one
 * raises the client's `nextEpoch` above that session's epoch, so a replayed request can never reopen it.
 *
 * @paper Castro & Liskov §4.1, §4.2
 */
import type { ClientRequest } from './batch.ts';

export interface Session {
  readonly epoch: number;
  /** The timestamp that executes next. */
  next: number;
  /** Cached replies for the timestamps just below `next`, oldest first. The result is null while the machine runs. */
  readonly replies: { readonly digest: string; result: Uint8Array | null }[];
}

export interface ClientSessions {
  /** The lowest epoch that may open a session. */
  nextEpoch: number;
  /** Least recently used first. */
  readonly sessions: Map<string, Session>;
}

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

export function cachedReply(table: SessionTable, request: ClientRequest): Session['replies'][number] | undefined {
  const session = sessionOf(table, request);
  return session?.replies[request.message.timestamp - session.next + session.replies.length];
}

/** Records that a request executes now. Its result is filled in later through `cachedReply`. */
export function markExecuted(table: SessionTable, request: ClientRequest, sessionsMax: number): void {
  const { epoch, timestamp, acknowledged } = request.message;
  const client = table.get(request.client) ?? { nextEpoch: 0, sessions: new Map<string, Session>() };
  table.set(request.client, client);
  const session = client.sessions.get(request.session) ?? { epoch, next: 0, replies: [] };
  client.sessions.delete(request.session);
  client.sessions.set(request.session, session);
  session.next = timestamp + 1;
  session.replies.push({ digest: request.digest, result: null });
  while (session.replies.length > session.next - acknowledged) session.replies.shift();
  for (const [name, oldest] of client.sessions) {
    if (client.sessions.size <= sessionsMax) break;
    client.sessions.delete(name);
    client.nextEpoch = Math.max(client.nextEpoch, oldest.epoch + 1);
  }
}

type SessionRow = [name: string, epoch: number, next: number, replies: [string, Uint8Array | null][]];
export type SessionRows = [client: string, nextEpoch: number, sessions: SessionRow[]][];

/** Converts the table to arrays for a checkpoint. Equal execution histories give equal rows. */
export function rowsOf(table: SessionTable): SessionRows {
  return [...table].map(([client, { nextEpoch, sessions }]) => [
    client,
    nextEpoch,
    [...sessions].map(([name, { epoch, next, replies }]) => [
      name,
      epoch,
      next,
      replies.map(({ digest, result }) => [digest, result]),
    ]),
  ]);
}

export function tableOf(rows: SessionRows): SessionTable {
  // Results are copied so that they do not keep the whole checkpoint in memory.
  const sessionOfRow = ([name, epoch, next, replies]: SessionRow): [string, Session] => [
    name,
    {
      epoch,
      next,
      replies: replies.map(([digest, result]) => ({ digest, result: result && Uint8Array.from(result) })),
    },
  ];
  return new Map(
    rows.map(([client, nextEpoch, sessions]) => [client, { nextEpoch, sessions: new Map(sessions.map(sessionOfRow)) }]),
  );
}
