/**
 * Runs the requests of many sessions on PGlite's one session, and swaps their state in and out.
 *
 * A READ COMMITTED transaction that has only read has no state in the database. It is rolled back when another session
 * needs a turn, and begun again afterwards, which exposes lost updates. Any other transaction keeps its turn to its end.
 */

import { simError } from '../errors.ts';
import type { BackendSession, Settings } from './backend-session.ts';
import type { Engine } from './engine.ts';
import { errorOf, type Message, message, SYNC, statementOffset, stringAt, tagsOf } from './messages.ts';
import { StatefulFunctions } from './stateful-functions.ts';

/** After these commands, only a transaction id shows whether the transaction has state. */
const STATELESS = /^(BEGIN|START TRANSACTION|SHOW|SELECT \d+|(INSERT 0|UPDATE|DELETE|MERGE) 0)$/;
const CHANGES_SESSION = /^(SET|RESET|DO|CALL|DECLARE|LISTEN|UNLISTEN)\b/;
const CHANGES_FUNCTIONS = /^(DO|(CREATE|ALTER) (FUNCTION|PROCEDURE|EXTENSION))$/;
/** Without these words, a DO block can change no more of the session or of the functions than a query can. */
const STATEFUL_BLOCK = /\b(set|reset|(un)?listen|hold|execute|call|(pg_)?temp(orary)?|function|procedure|extension)\b/i;
const UNSUPPORTED_COMMAND = /^(PREPARE|DEALLOCATE( ALL)?|DISCARD ALL|(CREATE|ALTER) DATABASE|ALTER SYSTEM)$/;
const UNSUPPORTED_ERROR =
  /not yet defined in this session|^extension .* is not available|^prepared transactions are disabled/;
const COPY_IN = /\bcopy\b[^;']*\bfrom\s+stdin\b/i;
const COMMENTS_AND_STRINGS = /("[^"]*")|--.*|\/\*[\s\S]*?\*\/|'[^']*'/g;
const LISTEN = /(?:^|;)\s*(?:un)?listen\s*(?:"((?:[^"]|"")+)"|([^\s;]+))/gi;
const CUSTOM_SETTING = /\bset\s+(?:session\s+)?"?(\w+\.[\w.]+)/gi;
const REPORTED = [
  'server_version',
  'server_encoding',
  'client_encoding',
  'DateStyle',
  'TimeZone',
  'integer_datetimes',
  'standard_conforming_strings',
];

const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`;

export function unsupported(feature: string): Error {
  return simError(
    'TROUPE_SIM_UNSUPPORTED',
    `simulatedPostgres cannot simulate ${feature}. Test that code against a real server.`,
  );
}

export class Backend {
  /** The session whose state PGlite has. */
  current: BackendSession | undefined = undefined;
  private readonly engine: Engine;
  private readonly sessions: ReadonlyMap<number, BackendSession>;
  /** The settings that PGlite has, as SQL. */
  private applied: string | undefined = '';
  /** PGlite listens to every channel that any session has listened to. */
  private readonly channels = new Set<string>();
  private database: string | undefined = undefined;
  private functions: StatefulFunctions;
  private haveFunctionsChanged = false;

  constructor(engine: Engine, sessions: ReadonlyMap<number, BackendSession>) {
    this.engine = engine;
    this.sessions = sessions;
    this.rollBack();
    engine.query('DISCARD ALL');
    this.functions = new StatefulFunctions(engine);
  }

  /** Frees PGlite for another session. Returns `false` if the current one must keep it. */
  tryRelease(): boolean {
    const { current, engine } = this;
    if (current === undefined) return true;
    if (current.isMidRequest || current.isPinned) return false;
    if (current.status === 'I' || current.resumeWith !== undefined) return true;
    // Unlike a query, SHOW takes no snapshot.
    const [isolation, readOnly] = engine.query('SHOW transaction_isolation; SHOW transaction_read_only');
    current.isPinned =
      isolation !== 'read committed' || engine.query('SELECT pg_current_xact_id_if_assigned()')[0] !== '';
    if (!current.isPinned) this.suspend(current, readOnly === 'on');
    return !current.isPinned;
  }

  /** Answers a startup message. A user for which the schema has no role is a superuser. */
  accept(session: BackendSession): Message[] {
    const {
      user = '',
      database = user,
      options = '',
      replication,
      ...given
    }: Record<string, string> = session.parameters ?? {};
    if (replication !== undefined) throw unsupported('replication');
    if (database !== (this.database ??= database))
      throw unsupported(`two databases (${this.database}, ${database}) in one process`);
    for (const [, name = '', value = ''] of options.matchAll(/(?:-c\s*|--)([\w.-]+)=((?:\\.|\S)*)/g))
      given[name.replaceAll('-', '_')] = value.replace(/\\(.)/g, '$1');
    const [role] = this.engine.query(`SELECT rolname FROM pg_roles WHERE rolname = ${literal(user)} AND NOT rolsuper`);
    session.settings = session.initialSettings = role === undefined ? given : { ...given, role };
    try {
      this.enter(session);
    } catch (error) {
      session.terminate(Object(error).code, Object(error).message);
      return [];
    }
    const values = this.engine.query(REPORTED.map((name) => `SHOW ${name};`).join(''));
    const reports = REPORTED.map((name, index) => message('S', name, values[index] as string));
    return [message('R', 0), ...reports, message('K', session.pid, 0), message('Z', Buffer.from('I'))];
  }

  /** Returns the answer, or `undefined` if the request waits for an advisory lock and has had no effect. */
  run(session: BackendSession, request: readonly Message[]): Message[] | undefined {
    const { wait, locks, isPinned, status } = session;
    this.enter(session);
    const parse = lostStatement(session, request);
    const text = session.register(request);
    const sql = text.replace(COMMENTS_AND_STRINGS, '$1 ');
    if (COPY_IN.test(sql)) throw unsupported('COPY FROM STDIN');
    session.lastSql = text || session.lastSql;
    if (status === 'I') session.transactionStart = this.engine.time;
    const answer = this.engine.execute([...parse, ...request.map((next) => session.qualify(next))]);
    if (parse.length > 0 && answer[0]?.type === '1') answer.shift();
    clearTimeout(wait?.timer);
    if (session.wait === wait || session.wait === undefined) {
      session.wait = undefined;
      return this.finish(session, text, sql, answer, request.at(-1)?.type === 'H');
    }
    if (
      isPinned ||
      (status !== 'I' && !session.wait.isStateless) ||
      /\b(commit|rollback)\b/i.test(tagsOf(answer).join())
    )
      throw unsupported(
        'a wait for an advisory lock after the transaction has written, changed a setting or taken a snapshot',
      );
    this.suspend(session, session.wait.isReadOnly);
    const prepared = request.filter(({ type }) => type === 'P').map(({ body }) => stringAt(body));
    this.engine.execute([...prepared.map((name) => session.qualify(message('C', Buffer.from('S'), name))), SYNC]);
    Object.assign(session, { locks, isPinned, isMidRequest: false });
    return undefined;
  }

  close(session: BackendSession): void {
    if (this.current !== session) return;
    this.rollBack();
    this.current = this.applied = undefined;
  }

  private enter(session: BackendSession): void {
    const { engine } = this;
    if (this.current !== session) this.apply(session.settings, 'DISCARD SEQUENCES;');
    else if (this.applied === undefined) this.apply(session.settings, '');
    this.current = session;
    if (session.resumeWith === undefined) return;
    // now() must not change within the transaction.
    const { time } = engine;
    engine.time = session.transactionStart;
    engine.query(session.resumeWith);
    engine.time = time;
    session.resumeWith = undefined;
  }

  /** @param first Statements that share the request. */
  private apply({ role = 'none', ...settings }: Settings, first: string): void {
    const calls = Object.entries({ ...settings, role }).map(
      (entry) => `troupe_set_config(${entry.map(literal)}, false)`,
    );
    const sql = `RESET ROLE; RESET ALL; SELECT ${calls}`;
    this.engine.query(sql === this.applied ? first : first + sql);
    this.applied = sql;
  }

  private suspend(session: BackendSession, isReadOnly: boolean): void {
    this.rollBack();
    if (session.status === 'T')
      session.resumeWith = `BEGIN ISOLATION LEVEL READ COMMITTED, READ ${isReadOnly ? 'ONLY' : 'WRITE'}`;
  }

  /** A Sync would commit an unfinished request, but after an error in one, PostgreSQL ignores everything else. */
  private rollBack(): void {
    this.engine.execute([message('Q', 'ROLLBACK'), SYNC, message('Q', 'ROLLBACK')]);
  }

  /** Updates the session from an answer, and returns the part of it that the client gets. */
  private finish(
    session: BackendSession,
    text: string,
    sql: string,
    answer: readonly Message[],
    isMidRequest: boolean,
  ): Message[] {
    const [tags, error] = [tagsOf(answer), errorOf(answer)];
    if (UNSUPPORTED_ERROR.test(error?.text ?? '')) throw unsupported(`a statement: ${error?.text}`);
    const followed = tags.filter(
      (tag) => tag !== 'DO' || STATEFUL_BLOCK.test(text) || this.functions.areCalledBy(text),
    );
    followCommands(session, sql, followed);
    this.followFunctions(session, sql, followed);
    const ready = isMidRequest ? undefined : answer.findLast(({ type }) => type === 'Z');
    if (ready === undefined && !isMidRequest)
      throw unsupported('a statement that crashes PGlite, as deep recursion does');
    session.isMidRequest = isMidRequest;
    session.status = (ready?.body.toString() ?? session.status) as BackendSession['status'];
    const hasPortal = answer.some(({ type }) => type === 's');
    session.isPinned ||= error !== undefined || hasPortal || tags.some((tag) => isMidRequest || !STATELESS.test(tag));
    if (session.status === 'I' && !isMidRequest) {
      settleListens(session, error === undefined);
      session.isPinned = false;
      session.locks = session.locks.filter(({ isTransactional }) => !isTransactional);
      if (session.isChanged) this.readState(session);
      if (this.haveFunctionsChanged) this.functions = new StatefulFunctions(this.engine);
      this.haveFunctionsChanged = false;
    }
    for (const { type, body } of answer) if (type === 'A') this.notify(session, body);
    return [...answer.filter(({ type }) => type !== 'A' && type !== 'Z'), ...(ready ? [ready] : [])];
  }

  private followFunctions(session: BackendSession, sql: string, tags: readonly string[]): void {
    this.haveFunctionsChanged ||= tags.some((tag) => CHANGES_FUNCTIONS.test(tag));
    if (!this.functions.areCalledBy(sql)) return;
    session.isPinned = session.isChanged = true;
    for (const source of this.functions.sources) addCustomSettings(session, source);
  }

  private notify(sender: BackendSession, body: Buffer): void {
    for (const session of this.sessions.values()) {
      if (!session.channels.has(stringAt(body, 4))) continue;
      session.notifications.push(message('A', sender.pid, body.subarray(4)));
      if (session !== sender) session.send([]);
    }
  }

  private readState(session: BackendSession): void {
    session.isChanged = false;
    for (const channel of session.channels) this.channels.add(channel);
    const [settings, feature] = this.engine.query(`
      SELECT json_object_agg(name, setting ORDER BY name) FROM (
        SELECT name, setting FROM pg_settings WHERE source = 'session' AND name !~ '^transaction_(i|r|d)'
        UNION SELECT name, current_setting(name, true) FROM unnest(ARRAY[${['role', ...session.customSettings].map(literal)}]) AS name
          WHERE current_setting(name, true) <> CASE name WHEN 'role' THEN 'none' ELSE '' END) AS changed;
      SELECT 'a temporary table that outlives its transaction' FROM pg_class WHERE pg_my_temp_schema() <> 0 AND relpersistence = 't'
      UNION ALL SELECT 'a cursor WITH HOLD' FROM pg_cursors WHERE is_holdable
      UNION ALL SELECT 'SET SESSION AUTHORIZATION' WHERE session_user <> 'postgres'
      UNION ALL SELECT 'LISTEN in a function' FROM troupe_pg_listening_channels() AS name
        WHERE name <> ALL (ARRAY[${[...this.channels].map(literal)}]::text[]);
      ${[...this.channels].map((channel) => `LISTEN "${channel.replaceAll('"', '""')}";`).join('')}`);
    if (feature !== undefined) throw unsupported(feature);
    session.settings = { ...session.initialSettings, ...JSON.parse(settings || '{}') };
    this.applied = undefined;
  }
}

/** Returns the Parse message of the unnamed statement, if the request needs it from an earlier turn. */
function lostStatement(session: BackendSession, request: readonly Message[]): Message[] {
  const first = request.find((next) => next.body[statementOffset(next) ?? -1] === 0);
  const parse = session.statements.get('');
  return session.isMidRequest || first === undefined || first.type === 'P' || parse === undefined ? [] : [parse];
}

/** Applies the commands that have succeeded to the session's state. */
function followCommands(session: BackendSession, sql: string, tags: readonly string[]): void {
  const { channels } = session;
  const listens = sql.matchAll(LISTEN);
  // A SET LOCAL ends with its transaction, and reading the state is slow.
  const isLocal = (tag: string): boolean => tag === 'SET' && !/(^|;)\s*set\s+(?!local\b|transaction\b|\s)/i.test(sql);
  addCustomSettings(session, sql);
  for (const tag of tags) {
    if (UNSUPPORTED_COMMAND.test(tag)) throw unsupported(`the command ${tag}`);
    session.isChanged ||= (CHANGES_SESSION.test(tag) && !isLocal(tag)) || /\b(pg_)?temp(orary)?\b/i.test(sql);
    if (tag === 'COMMIT' || (tag === 'ROLLBACK' && !/\brollback\s+(\w+\s+)?to\b/i.test(sql)))
      settleListens(session, tag === 'COMMIT');
    if (!tag.endsWith('LISTEN')) continue;
    const [, quoted, plain = ''] = listens.next().value ?? [];
    const name = (quoted?.replaceAll('""', '"') ?? plain.toLowerCase()).slice(0, 63);
    if (tag === 'LISTEN') session.onCommit.push(() => channels.add(name));
    else session.onCommit.push(() => (plain === '*' ? channels.clear() : channels.delete(name)));
  }
}

function addCustomSettings({ customSettings }: BackendSession, sql: string): void {
  for (const [, name = ''] of sql.matchAll(CUSTOM_SETTING)) customSettings.add(name.toLowerCase());
}

function settleListens(session: BackendSession, isCommitted: boolean): void {
  for (const effect of session.onCommit.splice(0)) if (isCommitted) effect();
}
